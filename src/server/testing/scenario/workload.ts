import { ERROR } from '../../../../machines/error-codes.ts';
import { fromJson, type Json } from '../../../../machines/util/index.ts';
import {
  anything,
  type Call,
  type CallOutcome,
  type Clients,
  type ClientsOptions,
  draw,
  errorOutcome,
  index,
  type Reply,
  type ReplyShapes,
  type Workload,
} from '../../../tools/workloads/index.ts';
import { listEventTypes } from '../../actors/model/actor-types.ts';
import { splitName } from '../../actors/model/record.ts';
import { plainText } from '../../actors/model/values.ts';
import { scopeToTarget } from '../../wire/idempotency.ts';
import type { ActorView } from '../../wire/operations.ts';
import { checkActors, type Sent } from './checker.ts';
import { formatKey } from './replay.ts';
import { type Copy, CREATE, type Scenario } from './scenario.ts';
import { requestsOf, typeOf } from './world.ts';

const MIX = { send: 80, read: 20 };

const VIEW = { value: anything, context: anything, status: anything, output: anything };
const STEP = [{ type: 'send_ok', fields: { ...VIEW, emitted: anything, commit_index: index } }];
const REPLIES: ReplyShapes = {
  send: STEP,
  create: STEP,
  read_actor: [{}, VIEW].map((view) => ({
    type: 'read_actor_ok',
    fields: { ...view, accepts: anything, commit_index: index },
  })),
  read: [{ type: 'read_ok', fields: { value: anything, commit_index: index } }],
};

/** The workload of a scenario: clients send its events, and read the actors. */
export function actorsWorkload(scenario: Scenario): Workload {
  // An actor that cannot start is a usage error, and no failure of a run.
  requestsOf(scenario);
  return {
    name: 'actors',
    help: 'the machines of a module as durable actors',
    replies: REPLIES,
    needs: 'majority',
    // Timers and promises must end.
    settles: true,
    clients: (options) => new ActorClients(scenario, options),
    check: (history) => checkActors(scenario, history),
  };
}

/** Clients sometimes return to one of so many earlier copies, so that events meet timers and late states. */
const EARLIER_COPIES = 20;
/** The chances that a client returns to an earlier copy, and that it picks an event which the actor probably takes. */
const RETURNS = 0.4;
const AIMS = 0.85;
/** The chances that a client sends an event again: without a response, and with one. */
const RETRIES = 0.85;
const REPEATS = 0.05;
/** One of so many events has a plain idempotency key, as a webhook has. The others have numbered ones. */
const PLAIN_EVERY = 3;
/** One of so many events comes with the input from which a missing actor is created. */
const INPUT_EVERY = 2;

/** Clients that name each event and repeat it at any node, as `actorum/client` does. */
class ActorClients implements Clients {
  readonly #scenario: Scenario;
  readonly #options: ClientsOptions;
  /** The latest copies of the scenario, and those in use with the number of operations that they still get. */
  readonly #copies: Copy[] = [];
  readonly #inUse: { readonly copy: Copy; left: number }[] = [];
  readonly #again = new Map<number, Call>();
  /** The events that each actor took when a client last saw it. */
  readonly #accepts = new Map<string, readonly string[]>();
  #copyCount = 0;
  #eventCount = 0;

  constructor(scenario: Scenario, options: ClientsOptions) {
    this.#scenario = scenario;
    this.#options = options;
  }

  next(client: number): Call {
    const { prng, nodes } = this.#options;
    const node = prng.pick(nodes());
    const again = this.#again.get(client);
    if (again !== undefined) return { ...again, node };
    const copy = this.#copyFor(client);
    const { names } = copy;
    if (draw(MIX, prng) === 'read') {
      const key = prng.pick([...names.values()]);
      const [actor, id] = splitName(key);
      return { node, operation: { f: 'read', key }, request: { type: 'read_actor', actor, id } };
    }
    const events = requestsOf(this.#scenario, copy);
    const taken = events.filter(({ to, event }) => this.#acceptedBy(to).includes(event.type));
    const { to: key, event } = prng.pick(taken.length > 0 && prng.chance(AIMS) ? taken : events);
    const [actor, id] = splitName(key);
    this.#eventCount += 1;
    const isPlain = this.#eventCount % PLAIN_EVERY === 0;
    const idempotencyKey = isPlain
      ? { clientId: `k${this.#eventCount}`, number: 0, ackedBelow: 0 }
      : { clientId: `c${client}`, number: this.#eventCount, ackedBelow: this.#eventCount };
    const name = formatKey(scopeToTarget(idempotencyKey, key));
    const value: Sent = { event: fromJson(plainText(event)) as Json, name, isPlain };
    const { codec, environment } = this.#scenario.types;
    const input = this.#eventCount % INPUT_EVERY === 0 && {
      input: codec.encode(environment.defaultInput(key, null), String),
    };
    const request =
      event === CREATE
        ? { type: 'create', actor, id, idempotencyKey }
        : { type: 'send', actor, id, idempotencyKey, event: codec.encode(event, String), ...input };
    return { node, operation: { f: 'send', key, value }, request };
  }

  ended(client: number, call: Call, reply: Reply): CallOutcome {
    const { f, key } = call.operation;
    const outcome = outcomeOf(f, reply);
    const { type, value } = outcome;
    if (f === 'send' && this.#options.prng.chance(type === 'ok' ? REPEATS : RETRIES))
      this.#again.set(client, call);
    else this.#again.delete(client);
    if (typeof value !== 'object' || value === null) return outcome;
    const { machine } = typeOf(this.#scenario, String(key));
    const view = value as ActorView;
    this.#accepts.set(String(key), view.status === 'active' ? listEventTypes(machine, view.value) : []);
    return outcome;
  }

  /** Shows that a node serves again. */
  *finalCalls(node: string): Iterable<Call> {
    yield { node, operation: { f: 'ping', key: 0 }, request: { type: 'read', key: 0 } };
  }

  #acceptedBy(name: string): readonly string[] {
    return (
      this.#accepts.get(name) ?? [CREATE.type, ...listEventTypes(typeOf(this.#scenario, name).machine, {})]
    );
  }

  #copyFor(client: number): Copy {
    const { prng, keys = 2 } = this.#options;
    if (!this.#scenario.hasCopies) return this.#scenario.copy(null);
    if (this.#copies.length > 0 && prng.chance(RETURNS)) return prng.pick(this.#copies);
    let used = this.#inUse[client % keys];
    if (used === undefined || used.left === 0) {
      this.#copyCount += 1;
      used = {
        copy: this.#scenario.copy(this.#copyCount),
        left: 1 + prng.below(3 * this.#scenario.maxEvents),
      };
      this.#inUse[client % keys] = used;
      if (this.#copies.push(used.copy) > EARLIER_COPIES) this.#copies.shift();
    }
    used.left -= 1;
    return used.copy;
  }
}

function outcomeOf(f: string, reply: Reply): CallOutcome {
  const open = f === 'send' ? 'info' : 'fail';
  if (typeof reply === 'string') return { type: open, error: reply };
  const { type, in_reply_to: _, msg_id: __, accepts: ___, commit_index: shownIndex, ...view } = reply;
  if (type !== 'error') {
    const value = 'status' in view ? view : null;
    return { type: 'ok', value: value as Json, shownIndex: shownIndex as number };
  }
  // A refusal shows the state of the actor, so it is checked like any response.
  if (reply.code === ERROR.abort) return { type: 'ok', value: 'refused' };
  return errorOutcome(reply, open);
}
