import type { Mode } from '../../../machines/conflict-store/operations.ts';
import { ERROR } from '../../../machines/error-codes.ts';
import type { Json } from '../../../machines/util/json.ts';
import type { ClientCall } from '../../core/maelstrom/protocol/definition.ts';
import { formatNumber, formatShare } from '../../core/util/format.ts';
import type { Prng } from '../../core/util/prng.ts';
import { isFields } from '../../core/wire/values.ts';
import {
  checkLostWrites,
  type HistoryEvent,
  type LostWritesResult,
  lossesIn,
  wrongEndsIn,
} from '../histories/index.ts';
import { canonicalJson } from '../histories/json.ts';
import { OPTIONAL_REQUESTS } from './lww-kv-requests.ts';
import { describeUnanswered, errorOutcome, hasReadFinally, requireUniqueWrites } from './maelstrom.ts';
import { anything, type FieldRule, index, type ReplyBody, type ReplyShapes, type Shape } from './replies.ts';
import {
  type Call,
  type CallOutcome,
  type CheckContext,
  type Clients,
  type ClientsOptions,
  draw,
  type Figure,
  type Headline,
  type HistoryVerdict,
  type Mix,
  type ProtocolWorkload,
  type Reply,
  type RequestedOperation,
  type ScenarioStep,
  VALIDITY,
} from './workload.ts';

const timestamp: FieldRule = (value) =>
  typeof value === 'number' && value >= 0 && value <= 8.64e12 ? undefined : 'a number from 0 to 8.64e12';
const flag: FieldRule = (value) => (typeof value === 'boolean' ? undefined : 'true or false');
const vector: FieldRule = (value) =>
  isFields(value) &&
  Object.values(value).every((count) => Number.isSafeInteger(count) && (count as number) >= 0)
    ? undefined
    : 'an object of actors, each with a non-negative integer';
const siblings: FieldRule = (value) =>
  Array.isArray(value) &&
  value.every((one) => isFields(one) && Object.keys(one).sort().join() === 'value,vc' && !vector(one.vc))
    ? undefined
    : 'a list of values, each with its vc';

const FLAGS_SIBLINGS: Shape['rule'] = ({ values, conflict }) => {
  if (conflict === (values as unknown[]).length > 1) return undefined;
  return conflict
    ? 'with a conflict, yet without several values'
    : 'with several values, yet without a conflict';
};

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
  vv_read: [{ type: 'vv_read_ok', fields: { values: siblings, conflict: flag }, rule: FLAGS_SIBLINGS }],
  vv_delete: [{ type: 'vv_delete_ok', fields: { vc: vector } }],
};

/**
 * A store that accepts writes at every node, in one of its two modes. A user's store needs only `write` and `kv_read`,
 * or `vv_write` and `vv_read`.
 */
export function lwwKv(mode: Mode): ProtocolWorkload {
  return {
    name: 'lww-kv',
    mode,
    help: 'every node accepts every write; shows which acknowledged writes are lost',
    rule: mode === 'vv' ? 'no write is lost, and all nodes converge' : 'all nodes end with the latest write',
    replies: REPLIES,
    needs: 'one',
    nodesMustAgree: true,
    clients: (options) => new StoreClients(options, mode),
    toOperations: (call, history) => toOperations(call, history, mode),
    check: (history, context) => survivalVerdict(history, mode, context),
    basic: {
      clients: (options) => new BasicClients(options, mode),
      optionalRequest: OPTIONAL_REQUESTS[mode],
    },
  };
}

const MIX: Mix = { read: 35, write: 53, delete: 12 };
const BASIC_MIX: Mix = { read: 40, write: 60 };
const KEYS = 10;
const UNWRITTEN_KEY = 'unwritten';

/**
 * What a client knows about a key at one moment: the values of the writes that it has seen, and the vector that covers
 * them.
 */
type Observation = { readonly ids: readonly Json[]; readonly context: ReadonlyMap<string, number> };

const NOTHING: Observation = { ids: [], context: new Map() };
/** How many observations of a key a client keeps. Older ones lead to older contexts. */
const KEPT = 4;

/** What a client has seen of each key, the latest first. */
type StoreClient = { readonly prng: Prng; readonly observations: Map<Json, readonly Observation[]> };

/**
 * Clients of our own store, which use a random node for each operation. Writes and deletes have a number, which is also
 * the written value. They replace what their client has seen.
 */
class StoreClients implements Clients {
  readonly #options: ClientsOptions;
  readonly #mode: Mode;
  readonly #keys: number;
  readonly #clients: StoreClient[];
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
    this.#clients[client] ??= { prng: prng.fork(), observations: new Map() };
    const own = this.#clients[client];
    const key = prng.below(this.#keys);
    const f = draw(mix, own.prng);
    const saw = f === 'read' ? null : recall(own.observations.get(key) ?? [], own.prng);
    return this.#call(f, key, prng.pick(nodes()), prng.chance(0.5), saw);
  }

  ended(client: number, { operation }: Call, reply: Reply): CallOutcome {
    const { outcome, observation } = observe(operation, reply);
    const { key = null } = operation;
    // The client of the last reads remembers nothing.
    const observations = this.#clients[client]?.observations;
    if (observation !== null)
      observations?.set(key, [observation, ...(observations.get(key) ?? [])].slice(0, KEPT));
    return outcome;
  }

  single(kind: string, node: string): Call {
    return this.#call(kind, 0, node, true, kind === 'read' ? null : NOTHING);
  }

  finalCalls(node: string): Call[] {
    return Array.from({ length: this.#keys }, (_, key) => this.#call('final_read', key, node, true, null));
  }

  /** @param isPlain in mode vv: use the plain type, which then means the same as the type with `vv_` */
  #call(f: string, key: number, node: string, isPlain: boolean, saw: Observation | null): Call {
    const type = typeOf(f, this.#mode === 'vv' && !isPlain);
    if (saw === null) return { node, operation: { f, key }, request: { type, key } };
    this.#writes += 1;
    return { node, ...createWrite(this.#mode, type, { f, key, value: this.#writes }, saw) };
  }
}

/**
 * Clients of a user's store. Vectors may count the writes of each client, so a client's context covers all that it has
 * written and read. For the same reason, a write of unknown outcome ends the use of its key. Keys are strings, because
 * `kv_merge` has them as the names of fields.
 */
class BasicClients implements Clients {
  readonly #options: ClientsOptions;
  readonly #mode: Mode;
  readonly #activeKeys: Json[];
  /** All keys that were ever used, by their JSON. */
  readonly #keys = new Map<string, Json>();
  /** By client and key. */
  readonly #observations = new Map<string, Observation>();
  /** The value of the latest acknowledged write of each key. */
  readonly #latest = new Map<Json, Json>();
  /** The kinds of writes to an existing key that the store has not acknowledged yet. */
  readonly #missing = new Set(['concurrent', 'replacing']);
  #writes = 0;

  constructor(options: ClientsOptions, mode: Mode) {
    this.#options = options;
    this.#mode = mode;
    this.#activeKeys = Array.from({ length: options.keys ?? KEYS }, () => this.#createKey());
  }

  next(client: number): Call {
    const { prng, nodes, mix = BASIC_MIX } = this.#options;
    return this.#call(client, draw(mix, prng), prng.pick(this.#activeKeys), prng.pick(nodes()));
  }

  ended(client: number, { operation }: Call, reply: Reply): CallOutcome {
    const { outcome, observation } = observe(operation, reply);
    const { key = null } = operation;
    this.#keys.set(canonicalJson(key), key);
    if (observation !== null) {
      const known = operation.f === 'read' ? this.#recall(client, key) : NOTHING;
      this.#observations.set(canonicalJson([client, key]), joined([known, observation]));
    }
    const { saw, value = null } = operation;
    if (saw !== undefined && outcome.type === 'ok') {
      const latest = this.#latest.get(key);
      if (latest !== undefined) this.#missing.delete(saw.includes(latest) ? 'replacing' : 'concurrent');
      this.#latest.set(key, value);
    }
    const slot = this.#activeKeys.indexOf(key);
    if (outcome.type === 'info' && this.#mode === 'vv' && slot >= 0)
      this.#activeKeys[slot] = this.#createKey();
    return outcome;
  }

  /** A new client has seen nothing, so its first write is concurrent with an earlier one. Its second replaces the first. */
  scenario(client: number): ScenarioStep[] {
    const readMissing = () => ({
      ...this.#call(client, 'read', UNWRITTEN_KEY, ''),
      variant: 'of a missing key',
    });
    const slot = this.#activeKeys.findIndex((key) => this.#latest.has(key));
    const kinds = this.#missing.size === 0 ? [] : ['write', 'write', 'read'];
    return [...kinds.map((f) => () => this.#call(client, f, this.#activeKeys.at(slot)!, '')), readMissing];
  }

  finalCalls(node: string): Call[] {
    return [...this.#keys.values()].map((key) => this.#call(-1, 'final_read', key, node));
  }

  #call(client: number, f: string, key: Json, node: string): Call {
    const type = typeOf(f, this.#mode === 'vv');
    if (f.endsWith('read')) return { node, operation: { f, key }, request: { type, key } };
    this.#writes += 1;
    return {
      node,
      ...createWrite(this.#mode, type, { f, key, value: this.#writes }, this.#recall(client, key)),
    };
  }

  #recall(client: number, key: Json): Observation {
    return this.#observations.get(canonicalJson([client, key])) ?? NOTHING;
  }

  #createKey(): string {
    const key = `k${this.#keys.size}`;
    this.#keys.set(canonicalJson(key), key);
    return key;
  }
}

function typeOf(f: string, isPrefixed: boolean): string {
  const verb = f === 'final_read' ? 'read' : f;
  if (isPrefixed) return `vv_${verb}`;
  return verb === 'write' ? 'write' : `kv_${verb}`;
}

/** A write or a delete. Only requests of mode vv have a context. */
function createWrite(
  mode: Mode,
  type: string,
  { f, key, value }: { f: string; key: Json; value: number },
  saw: Observation,
): Omit<Call, 'node'> {
  const context = mode === 'vv' ? { context: Object.fromEntries(saw.context) } : {};
  const request = { type, key, ...(f === 'write' ? { value } : {}), ...context };
  return { operation: { f, key, value, saw: saw.ids }, request };
}

/** The outcome of an operation, and what its client has learned. A read without a result is `fail`. */
function observe(
  { value = null, saw }: RequestedOperation,
  reply: Reply,
): { outcome: CallOutcome; observation: Observation | null } {
  const isRead = saw === undefined;
  const unknown = isRead ? 'fail' : 'info';
  if (typeof reply === 'string') return { outcome: { type: unknown, error: reply }, observation: null };
  // A key without a value is a normal result.
  if (reply.type === 'error' && reply.code !== ERROR.keyDoesNotExist)
    return { outcome: errorOutcome(reply, unknown), observation: null };
  if (isRead) {
    const observation = joined(listVersions(reply));
    return { outcome: { type: 'ok', value: observation.ids }, observation };
  }
  return {
    outcome: { type: 'ok', ...(typeof reply.ts === 'number' && { ts: reply.ts }) },
    observation: { ids: [value], context: vectorOf(reply.vc) },
  };
}

function toOperations(call: ClientCall, history: readonly ClientCall[], mode: Mode): RequestedOperation[] {
  const { type, key = null } = call.request;
  if (type === 'kv_read' || type === 'vv_read') return [{ f: 'read', key }];
  requireUniqueWrites(history.flatMap(listWrites).map(({ value }) => [null, value ?? null]));
  const saw = mode === 'vv' ? listReplaced(call, history) : [];
  return listWrites(call).map((write) => ({ ...write, saw }));
}

/** Each entry of a `kv_merge` counts as a write with its own timestamp. */
function listWrites({ client, start, request }: ClientCall): RequestedOperation[] {
  const { type, key = null, value = null } = request;
  if (type === 'write' || type === 'vv_write') return [{ f: 'write', key, value }];
  if (type === 'kv_delete' || type === 'vv_delete')
    return [{ f: 'delete', key, value: `${client}.${start}` }];
  if (type !== 'kv_merge') return [];
  const entries = Object.entries<{ value: Json; ts: number }>(request.entries ?? {});
  return entries.map(([name, entry]) => ({ f: 'write', key: name, value: entry.value, ts: entry.ts }));
}

/**
 * The values that the context of a write covers, among those that its client has seen. A context with other entries was
 * written by hand, and may cover any value.
 */
function listReplaced(write: ClientCall, history: readonly ClientCall[]): readonly Json[] {
  const context = vectorOf(write.request.context);
  const key = canonicalJson(write.request.key ?? null);
  const others = history.filter((one) => one !== write && canonicalJson(one.request.key ?? null) === key);
  const own = others
    .filter(({ client, end }) => client === write.client && end < write.start)
    .flatMap(listShown);
  const versions = covers(joined(own).context, context) ? own : others.flatMap(listShown);
  const covered = versions.filter((version) => version.context.size > 0 && covers(context, version.context));
  return joined(covered).ids;
}

/** The versions that the reply to a call has shown. */
function listShown(call: ClientCall): Observation[] {
  const { request, reply } = call;
  if (reply === null) return [];
  if (request.type.endsWith('read')) return listVersions(reply);
  return listWrites(call).map(({ value = null }) => ({ ids: [value], context: vectorOf(reply.vc) }));
}

function covers(context: Observation['context'], vector: Observation['context']): boolean {
  return [...vector].every(([actor, count]) => count <= (context.get(actor) ?? 0));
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
function listVersions(reply: ReplyBody): Observation[] {
  if (reply.type === 'error') return [];
  if (!Array.isArray(reply.values)) return [{ ids: [reply.value as Json], context: new Map() }];
  const values = reply.values as readonly { readonly value: Json; readonly vc: unknown }[];
  return values.map(({ value, vc }) => ({ ids: [value], context: vectorOf(vc) }));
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
): HistoryVerdict {
  const survival = checkLostWrites(history, { mode, circumstances });
  const { verdict, violations, losses, lost } = survival;
  const isIllegal = verdict === 'illegal';
  // The losses that lww allows must not be shown as the reason for a failure.
  const showsLosses = lost > 0 && (mode === 'vv' || !isIllegal);
  return {
    valid: VALIDITY[verdict],
    headlines: [headlineOf(survival, mode, describeUnanswered(history))],
    anomalies: violations,
    // In mode lww, lost writes are expected. So they are notes, not anomalies.
    notes: mode === 'lww' ? losses.slice(0, SHOWN_LOSSES) : [],
    contradictions: [
      ...(showsLosses ? lossesIn(history, circumstances) : []),
      ...(isIllegal ? wrongEndsIn(history, mode) : []),
    ],
    figures: hasReadFinally(history) ? figuresOf(survival) : [],
    details: { survival },
  };
}

const SHOWN_LOSSES = 3;

function headlineOf(
  { verdict, reason, acknowledged, lost }: LostWritesResult,
  mode: Mode,
  unanswered: string,
): Headline {
  const [some, part] =
    lost === 0 ? ['none', ''] : [formatNumber(lost), ` (${formatShare(lost / acknowledged)})`];
  const text = `${mode} lost ${some} of ${formatNumber(acknowledged)} acknowledged writes${part}${unanswered}`;
  if (verdict === 'illegal') return { kind: 'bad', mark: 'FAILED', text: `${mode}: ${reason}` };
  if (verdict === 'unknown') return { kind: 'fair', mark: 'UNKNOWN', text: `${mode}: ${reason}` };
  return lost > 0
    ? { kind: 'fair', mark: 'WRITES LOST', text, allowance: 'as its rule allows' }
    : { kind: 'good', mark: 'NOTHING LOST', text };
}

function figuresOf({ acknowledged, held, covered, lost, lostTo, converged }: LostWritesResult): Figure[] {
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
export function survivalOf({ details }: HistoryVerdict): LostWritesResult | undefined {
  return details.survival as LostWritesResult | undefined;
}
