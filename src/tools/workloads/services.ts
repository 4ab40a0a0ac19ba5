import { ERROR } from '../../../machines/error-codes.ts';
import type { Prng } from '../../core/util/prng.ts';
import type { Json } from '../histories/index.ts';
import { canonicalJson, show } from '../histories/json.ts';
import type { Request as Body } from './workload.ts';

/** Maelstrom's services: stores and a clock that nodes may send requests to. Each is as weak as its name allows. */

type Serve = (node: string, request: Body) => Body;
/** Replies to the request of a node. The model checker tells states apart by `readState`. */
export type Service = Serve & {
  readState(): unknown;
  /** The latest value of the request's key. Only services that may reply from an older state have this. */
  readLatest?(request: Body): Json | undefined;
};
/** The source of a service's random decisions. */
type Chance = Pick<Prng, 'below' | 'chance'>;

const SERVICES = {
  'lin-kv': linearizable,
  'seq-kv': sequential,
  'lww-kv': lastWriteWins,
  'lin-tso': timestamps,
};

/** New, empty services by their names. */
export function createServices(prng: Chance): ReadonlyMap<string, Service> {
  return new Map(Object.entries(SERVICES).map(([name, create]) => [name, create(prng)]));
}

/**
 * Lets a service reply to a request.
 * @returns also the latest value of the key before the request, if the reply is stale: that value would have led to another
 */
export function askService(service: Service, node: string, request: Body): { reply: Body; missed?: Json } {
  const latest = service.readLatest?.(request);
  const reply = service(node, request);
  if (latest === undefined) return { reply };
  const isStale = canonicalJson(perform(request, latest).reply as Json) !== canonicalJson(reply as Json);
  return isStale ? { reply, missed: latest } : { reply };
}

function timestamps(): Service {
  let ts = -1;
  const serve: Serve = (_, { type }) => {
    if (type !== 'ts') return unsupported(type, 'ts');
    ts += 1;
    return { type: 'ts_ok', ts };
  };
  return Object.assign(serve, { readState: () => ts });
}

function linearizable(): Service {
  const values = new Map<string, Json>();
  const serve: Serve = (_, request) => {
    const { reply, written } = perform(request, values.get(keyOf(request)));
    if (written !== undefined) values.set(keyOf(request), written);
    return reply;
  };
  return Object.assign(serve, { readState: () => [...values].sort() });
}

/** A value, and the number of the write that made it. */
type Stamped = { readonly value: Json; readonly stamp: number };

/** How many of its latest states `seq-kv` may show, as in Maelstrom. */
const KEPT_STATES = 32;

/**
 * A request sees any state from the last one that its node saw to the latest. Only a request that would change that
 * state moves on to the latest one. So a read may be stale, and so may a cas that fails or changes nothing.
 */
function sequential(prng: Chance): Service {
  const versions = new Map<string, readonly Stamped[]>();
  const seen = new Map<string, number>();
  let latest = 0;
  const serve: Serve = (node, request) => {
    const past = versions.get(keyOf(request)) ?? [];
    const oldest = Math.max(seen.get(node) ?? 0, latest - KEPT_STATES + 1);
    const state = oldest + prng.below(latest - oldest + 1);
    const value = past.findLast(({ stamp }) => stamp <= state)?.value;
    const stale = perform(request, value);
    if (
      stale.written === undefined ||
      (value !== undefined && canonicalJson(stale.written) === canonicalJson(value))
    ) {
      seen.set(node, state);
      return stale.reply;
    }
    const { reply, written } = perform(request, past.at(-1)?.value);
    latest += 1;
    seen.set(node, latest);
    if (written !== undefined)
      versions.set(keyOf(request), [...past.slice(-KEPT_STATES), { value: written, stamp: latest }]);
    return reply;
  };
  return Object.assign(serve, {
    readState: () => [versions, [...seen].sort(), latest],
    readLatest: (request: Body) => versions.get(keyOf(request))?.at(-1)?.value,
  });
}

/** The share of requests to `lww-kv` before which their replica gets the writes of the other. */
const MERGE_SHARE = 1 / 4;

/**
 * Each request goes to either of two replicas with Lamport clocks. So a node may miss its own write, two cas from the
 * same value may both succeed, and a later write may lose to an earlier one. Without writes, the replicas converge.
 */
function lastWriteWins(prng: Chance): Service {
  const replica = (id: number) => ({
    id,
    clock: 0,
    values: new Map<string, Stamped>(),
    unsent: new Map<string, Stamped>(),
  });
  const [a, b] = [replica(0), replica(1)];
  const serve: Serve = (_, request) => {
    const [own, other] = prng.chance(0.5) ? [a, b] : [b, a];
    if (prng.chance(MERGE_SHARE)) {
      own.clock = Math.max(own.clock, other.clock);
      for (const [key, one] of other.unsent)
        if (one.stamp > (own.values.get(key)?.stamp ?? 0)) own.values.set(key, one);
      other.unsent.clear();
    }
    // Maelstrom's `lww-kv` ignores this flag.
    const plain = { ...request, create_if_not_exists: false };
    const { reply, written } = perform(plain, own.values.get(keyOf(request))?.value);
    if (written === undefined) return reply;
    own.clock += 1;
    // The replica breaks ties between equal clocks.
    const stamped = { value: written, stamp: 2 * own.clock + own.id };
    for (const map of [own.values, own.unsent]) map.set(keyOf(request), stamped);
    return reply;
  };
  const readLatest = (request: Body) => {
    const [first, second] = [a, b].map(({ values }) => values.get(keyOf(request)));
    return ((first?.stamp ?? 0) > (second?.stamp ?? 0) ? first : second)?.value;
  };
  return Object.assign(serve, { readState: () => [a, b], readLatest });
}

function keyOf({ key = null }: Body): string {
  return canonicalJson(key as Json);
}

/** Performs a request on a register. @param current undefined if the key does not exist */
function perform(request: Body, current: Json | undefined): { reply: Body; written?: Json } {
  const { type, value = null, from = null, to = null } = request;
  if (type === 'write') return { reply: { type: 'write_ok' }, written: value as Json };
  if (type !== 'read' && type !== 'cas') return { reply: unsupported(type, 'read, write and cas') };
  const swapped = { reply: { type: 'cas_ok' }, written: to as Json };
  if (current === undefined) {
    if (type === 'cas' && request.create_if_not_exists) return swapped;
    return { reply: { type: 'error', code: ERROR.keyDoesNotExist, text: 'key does not exist' } };
  }
  if (type === 'read') return { reply: { type: 'read_ok', value: current } };
  if (canonicalJson(from as Json) === canonicalJson(current)) return swapped;
  const text = `current value ${show(current)} is not ${show(from)}`;
  return { reply: { type: 'error', code: ERROR.preconditionFailed, text } };
}

function unsupported(type: string, allowed: string): Body {
  return {
    type: 'error',
    code: ERROR.notSupported,
    text: `"type" is ${show(type)}; this service takes ${allowed}`,
  };
}
