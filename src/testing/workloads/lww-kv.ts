import type { Mode } from '../../../machines/conflict-store/operations.ts';
import type { Json } from '../../../machines/json.ts';
import { ERROR } from '../../../machines/operations.ts';
import { formatNumber, formatShare } from '../../util/format.ts';
import type { Prng } from '../../util/prng.ts';
import { isFields } from '../../wire/values.ts';
import { checkSurvival, type HistoryEvent, lossesIn, type SurvivalResult } from '../histories/index.ts';
import { errorOutcome } from './maelstrom.ts';
import { anything, type FieldRule, index, type ReplyBody, type ReplyShapes, type Shape } from './replies.ts';
import {
  type Call,
  type CheckContext,
  type Clients,
  type ClientsOptions,
  draw,
  type Figure,
  type Headline,
  type Mix,
  type Outcome,
  type Reply,
  VALIDITY,
  type Verdict,
  type Workload,
} from './workload.ts';

const timestamp: FieldRule = (value) =>
  typeof value === 'number' && value >= 0 && value <= 8.64e12 ? undefined : 'a number from 0 to 8.64e12';
const flag: FieldRule = (value) => (typeof value === 'boolean' ? undefined : 'true or false');
const vector: FieldRule = (value) =>
  isFields(value) &&
  Object.values(value).every((count) => Number.isSafeInteger(count) && (count as number) >= 1)
    ? undefined
    : 'an object of actors, each with a positive integer';
const siblings: FieldRule = (value) =>
  Array.isArray(value) &&
  value.every((one) => isFields(one) && Object.keys(one).sort().join() === 'value,vc' && !vector(one.vc))
    ? undefined
    : 'a list of values, each with its vc';

/** The two forms of a reply to a plain request: the one of mode lww and the one of mode vv. */
function either(type: string, lww: Shape['fields'], vv: Shape['fields']): readonly Shape[] {
  return [
    { type, fields: lww },
    { type, fields: vv },
  ];
}

const REPLIES: ReplyShapes = {
  write: either('write_ok', { ts: timestamp }, { vc: vector }),
  kv_read: either(
    'kv_read_ok',
    { key: anything, value: anything, ts: timestamp },
    { key: anything, values: siblings, conflict: flag },
  ),
  kv_delete: either('kv_delete_ok', { ts: timestamp }, { vc: vector }),
  kv_merge: [{ type: 'kv_merge_ok', fields: { updated: index } }],
  set_mode: [{ type: 'set_mode_ok', fields: {} }],
  vv_write: [{ type: 'vv_write_ok', fields: { vc: vector } }],
  vv_read: [{ type: 'vv_read_ok', fields: { values: siblings, conflict: flag } }],
  vv_delete: [{ type: 'vv_delete_ok', fields: { vc: vector } }],
};

/** A store that accepts writes at every node, in one of its two modes. */
export function lwwKv(mode: Mode): Workload {
  return {
    name: 'lww-kv',
    mode,
    help: 'every node accepts every write; shows which acknowledged writes are lost',
    replies: REPLIES,
    needs: 'one',
    nodesMustAgree: true,
    mix: MIX,
    clients: (options) => new StoreClients(options, mode),
    check: (history, context) => survivalVerdict(history, mode, context),
  };
}

const MIX: Mix = { read: 35, write: 53, delete: 12 };
const KEYS = 10;

/**
 * What a client knows about a key at one moment: the numbers of the writes that it has seen, and the vector that covers
 * them.
 */
type Observation = { readonly ids: readonly number[]; readonly context: ReadonlyMap<string, number> };

const NOTHING: Observation = { ids: [], context: new Map() };
/** How many observations of a key a client keeps. Older ones lead to older contexts. */
const KEPT = 4;

/** What a client has seen of each key, the latest first. */
type StoreClient = { readonly prng: Prng; readonly observations: Map<Json, readonly Observation[]> };

/**
 * Clients that use a random node for each operation. Writes and deletes have a number, which is also the written value.
 * They replace what their client has seen.
 */
class StoreClients implements Clients {
  readonly #options: ClientsOptions;
  readonly #mode: Mode;
  readonly #keys: number;
  readonly #clients: readonly StoreClient[];
  #writes = 0;

  constructor(options: ClientsOptions, mode: Mode) {
    const { prng, count, keys = KEYS } = options;
    this.#options = options;
    this.#mode = mode;
    this.#keys = keys;
    this.#clients = Array.from({ length: count }, () => ({ prng: prng.fork(), observations: new Map() }));
  }

  next(client: number): Call {
    const { prng, nodes, mix = MIX } = this.#options;
    const own = this.#clients[client] as StoreClient;
    const key = prng.below(this.#keys);
    const f = draw(mix, own.prng);
    const saw = f === 'read' ? null : recall(own.observations.get(key) ?? [], own.prng);
    return this.#call(f, key, prng.pick(nodes()), prng.chance(0.5), saw);
  }

  /** A read without a result is `fail`, because it changes nothing. */
  ended(client: number, { operation }: Call, reply: Reply): Outcome {
    const { key = null, value, saw } = operation;
    const unknown = saw === undefined ? 'fail' : 'info';
    if (typeof reply === 'string') return { type: unknown, error: reply };
    // A key without a value is a normal result.
    if (reply.type === 'error' && reply.code !== ERROR.keyDoesNotExist) {
      return errorOutcome(reply, unknown);
    }
    const observation =
      saw === undefined ? observationOf(reply) : { ids: [value as number], context: vectorOf(reply.vc) };
    // The client of the last reads remembers nothing.
    const observations = this.#clients[client]?.observations;
    observations?.set(key, [observation, ...(observations.get(key) ?? [])].slice(0, KEPT));
    if (saw === undefined) return { type: 'ok', value: observation.ids };
    return { type: 'ok', ...(typeof reply.ts === 'number' ? { ts: reply.ts } : {}) };
  }

  single(kind: string, node: string): Call {
    return this.#call(kind, 0, node, true, kind === 'read' ? null : NOTHING);
  }

  finalCalls(node: string): Call[] {
    return Array.from({ length: this.#keys }, (_, key) => this.#call('final_read', key, node, true, null));
  }

  /**
   * Only requests of mode vv have a context.
   * @param isPlain in mode vv: use the plain type, which then means the same as the type with `vv_`
   * @param saw what the client had seen; null for a read
   */
  #call(f: string, key: number, node: string, isPlain: boolean, saw: Observation | null): Call {
    const verb = f === 'final_read' ? 'read' : f;
    const isPrefixed = this.#mode === 'vv' && !isPlain;
    const type = isPrefixed ? `vv_${verb}` : verb === 'write' ? 'write' : `kv_${verb}`;
    if (saw === null) return { node, operation: { f, key }, request: { type, key } };
    this.#writes += 1;
    const value = this.#writes;
    const context = this.#mode === 'vv' ? { context: Object.fromEntries(saw.context) } : {};
    const request = { type, key, ...(f === 'write' ? { value } : {}), ...context };
    return { node, operation: { f, key, value, saw: saw.ids }, request };
  }
}

/** What a client uses of its observations: mostly the latest; sometimes nothing, an older one, or two combined. */
function recall(observations: readonly Observation[], prng: Prng): Observation {
  const [last] = observations;
  const kind = prng.fraction();
  if (last === undefined || kind < 0.2) return NOTHING;
  if (kind < 0.7) return last;
  const other = prng.pick(observations);
  return kind < 0.85 ? other : joined([last, other]);
}

/** The current values in the reply to a read. */
function observationOf(reply: ReplyBody): Observation {
  if (reply.type === 'error') return NOTHING;
  if (!Array.isArray(reply.values)) return { ids: [reply.value as number], context: new Map() };
  const values = reply.values as readonly { readonly value: number; readonly vc: unknown }[];
  return joined(values.map(({ value, vc }) => ({ ids: [value], context: vectorOf(vc) })));
}

/** Combines several observations into one. */
function joined(observations: readonly Observation[]): Observation {
  const context = new Map<string, number>();
  for (const observation of observations) {
    for (const [actor, count] of observation.context)
      context.set(actor, Math.max(count, context.get(actor) ?? 0));
  }
  return { ids: [...new Set(observations.flatMap(({ ids }) => ids))], context };
}

function vectorOf(vc: unknown): ReadonlyMap<string, number> {
  return new Map(Object.entries((vc ?? {}) as { readonly [actor: string]: number }));
}

/** Checks what became of every acknowledged write. */
function survivalVerdict(
  history: readonly HistoryEvent[],
  mode: Mode,
  { circumstances }: CheckContext,
): Verdict {
  const survival = checkSurvival(history, { mode, circumstances });
  const { verdict, violations, losses, lost } = survival;
  return {
    valid: VALIDITY[verdict],
    headlines: [headlineOf(survival, mode)],
    anomalies: violations.map((text) => ({ type: 'lost-write', text })),
    // In mode lww, lost writes are expected. So they are notes, not anomalies.
    notes: mode === 'lww' ? losses.slice(0, SHOWN_LOSSES) : [],
    contradictions: lost === 0 ? [] : lossesIn(history, circumstances),
    figures: figuresOf(survival),
    details: { survival },
  };
}

const SHOWN_LOSSES = 3;

function headlineOf({ verdict, reason, acknowledged, lost }: SurvivalResult, mode: Mode): Headline {
  const [some, part] =
    lost === 0 ? ['none', ''] : [formatNumber(lost), ` (${formatShare(lost / acknowledged)})`];
  const text = `${mode} lost ${some} of ${formatNumber(acknowledged)} acknowledged writes${part}`;
  if (verdict === 'illegal') return { kind: 'bad', mark: 'FAILED', text: `${mode}: ${reason}` };
  if (verdict === 'unknown') return { kind: 'fair', mark: 'UNKNOWN', text: `${mode}: ${reason}` };
  return lost > 0
    ? { kind: 'fair', mark: 'WRITES LOST', text }
    : { kind: 'good', mark: 'NOTHING LOST', text };
}

function figuresOf({ acknowledged, held, covered, lost, lostTo, converged }: SurvivalResult): Figure[] {
  return [
    ['acknowledged writes', formatNumber(acknowledged)],
    ['  still there at the end', formatNumber(held)],
    ['  replaced by a client that had read them', formatNumber(covered)],
    ['  LOST', formatNumber(lost)],
    ['    to an older write: clocks differ', formatNumber(lostTo.clock)],
    ['    to a write across a partition', formatNumber(lostTo.partition)],
    ['    to a client that had not read them', formatNumber(lostTo.unread)],
    ['all nodes agree at the end', converged ? 'yes' : 'NO'],
  ];
}

/** What became of the acknowledged writes; undefined for a verdict of another workload. */
export function survivalOf({ details }: Verdict): SurvivalResult | undefined {
  return details.survival as SurvivalResult | undefined;
}
