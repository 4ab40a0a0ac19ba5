import type { ClientCall } from '../../core/maelstrom/protocol/definition.ts';
import { counted, formatMs, formatNumber, formatShare } from '../../core/util/format.ts';
import type { Prng } from '../../core/util/prng.ts';
import {
  checkIndices,
  checkSessions,
  contradictionsIn,
  GUARANTEES,
  type Guarantee,
  type HistoryEvent,
  type IndicesResult,
  type SessionsResult,
} from '../histories/index.ts';
import { percentilesOf } from '../util/percentiles.ts';
import { checkRegisters, linKv, RegisterClients } from './lin-kv.ts';
import { anything, type FieldRule, index, type ReplyShapes, type Shape } from './replies.ts';
import {
  type Call,
  type CallOutcome,
  type CheckContext,
  draw,
  type Figure,
  type Headline,
  type HistoryVerdict,
  type Mix,
  type ProtocolWorkload,
  type Reply,
  type RequestedOperation,
  type ScenarioStep,
  type UnaddressedCall,
  VALIDITY,
  worstOf,
} from './workload.ts';

const milliseconds: FieldRule = (value) =>
  typeof value === 'number' && value >= 0 ? undefined : 'a non-negative number';
const nodeName: FieldRule = (value) =>
  typeof value === 'string' && value !== '' ? undefined : 'the name of a node';
const REASONS: readonly unknown[] = ['follower_behind_redirected_to_leader', 'leader_preferred'];
const reason: FieldRule = (value) =>
  REASONS.includes(value) ? undefined : REASONS.map((known) => `"${known}"`).join(' or ');

/** The field `served_by` must agree with the sender of the reply. */
const SERVED_HERE: Shape['rule'] = ({ served_by }, node) =>
  served_by === node ? undefined : 'with a value of its own, yet served by another node';
const SERVED_ELSEWHERE: Shape['rule'] = ({ served_by }, node) =>
  served_by !== node ? undefined : 'with a redirected value, yet served by itself';

const FROM_FOLLOWER = {
  value: anything,
  served_by: nodeName,
  follower_applied_index: index,
  waited_ms: milliseconds,
};
const FROM_LEADER = { value: anything, served_by: nodeName, reason };

const REPLIES: ReplyShapes = {
  read: [{ type: 'read_ok', fields: { value: anything, commit_index: index } }],
  write: [{ type: 'write_ok', fields: { commit_index: index } }],
  cas: [{ type: 'cas_ok', fields: { commit_index: index } }],
  ryw_read: [
    { type: 'ryw_read_ok', fields: FROM_FOLLOWER, rule: SERVED_HERE },
    { type: 'ryw_read_ok', fields: { ...FROM_LEADER, commit_index: index }, rule: SERVED_ELSEWHERE },
  ],
};

const BASIC_MIX: Mix = { write: 40, ryw_read: 60 };

const MIX = { read: 15, write: 20, cas: 15, ryw_read: 50 };

/**
 * Registers whose replies show log indices, and reads that followers may serve. A user's store needs only `write` and
 * `ryw_read`, and must keep read-your-writes for clients that always send the index of their last write.
 */
export const rywKv: ProtocolWorkload = {
  ...linKv,
  name: 'ryw-kv',
  help: 'clients read from followers, with the index of their last write; they must see that write',
  recorded: { detectedBy: 'ryw_read' },
  rule: 'clients read their own writes',
  replies: REPLIES,
  clients: (options) => new SessionClients(options, MIX),
  toOperations,
  toRepeatable: (request) => (request.type === 'ryw_read' ? { ...request, last_write_index: 0 } : request),
  check: (history, context) => sessionsVerdict(history, context, GUARANTEES),
  basic: {
    replies: {
      ...REPLIES,
      ryw_read: [FROM_FOLLOWER, FROM_LEADER, { ...FROM_LEADER, commit_index: index }].map((fields) => ({
        type: 'ryw_read_ok',
        fields,
      })),
    },
    clients: (options) => new TokenClients(options, BASIC_MIX),
    check: (history, context) => sessionsVerdict(history, context, ['read-your-writes']),
  },
  // The chart keeps the session, so its operations have no token.
  withClientCharts: {
    clients: (options) => new ChartSessions(options, BASIC_MIX),
    toOperations(call, history) {
      const { client: session, request } = call;
      if (request.type === 'ryw_read') return [{ f: 'ryw_read', key: request.key ?? null, session }];
      return toOperations(call, history);
    },
    toRepeatable: (request) => request,
  },
};

/** A token binds a node only if an earlier reply has shown that index. A read with too low a token has no session. */
function toOperations(call: ClientCall, history: readonly ClientCall[]): RequestedOperation[] {
  const { client: session, request, start } = call;
  if (request.type !== 'ryw_read')
    return linKv.toOperations(call, history).map((operation) => ({ ...operation, session }));
  const { key = null, last_write_index: token = 0 } = request;
  const earlier = history.filter(({ end }) => end < start);
  const ownWrites = earlier.filter((one) => one.client === session && !one.request.type.endsWith('read'));
  const isIssued = earlier.some(({ reply }) => reply?.commit_index >= token);
  const isTooLow = ownWrites.some(({ reply }) => reply?.commit_index > token);
  return [{ f: 'ryw_read', key, ...(isIssued && { token }), ...(!isTooLow && { session }) }];
}

/** The calls of one session on a new key. */
const SESSION_SCENARIO = ['ryw_read', 'write', 'ryw_read', 'write', 'ryw_read'];

/** Clients that use any node, and send the index of their last acknowledged write with each read. */
class TokenClients extends RegisterClients {
  readonly #tokens = new Map<number, number>();

  override next(client: number): Call {
    const call = this.#inSession(client, draw(this.mix, this.prng), this.keyOf(client));
    return { node: this.prng.pick(this.options.nodes()), ...call };
  }

  override scenario(client: number): ScenarioStep[] {
    const key = this.reserveKey();
    // The last read reaches a follower before the write does.
    const session = SESSION_SCENARIO.map((kind, index) => () => ({
      ...this.#inSession(client, kind, key),
      changesNode: index === SESSION_SCENARIO.length - 1,
    }));
    // A follower may wait or redirect, and may refuse for a while. But in the end, each node must serve the read.
    const reads = this.options.nodes().map((server) => () => ({
      ...this.#inSession(client, 'ryw_read', key),
      variant: 'of an acknowledged write',
      server,
    }));
    return [...session, ...reads];
  }

  #inSession(client: number, kind: string, key: number): UnaddressedCall {
    const { operation, request } =
      kind === 'ryw_read' ? this.read(key, this.#tokens.get(client) ?? 0) : this.register(kind, key);
    return { request, operation: { ...operation, session: `s${client + 1}` } };
  }

  override ended(client: number, call: Call, reply: Reply): CallOutcome {
    const outcome = super.ended(client, call, reply);
    if (outcome.shownIndex !== undefined && !call.operation.f.endsWith('read'))
      this.#tokens.set(client, outcome.shownIndex);
    return outcome;
  }

  override single(kind: string, node: string): Call {
    return kind === 'read' ? this.#readLatest(0, node) : super.single(kind, node);
  }

  override finalCalls(node: string): Call[] {
    return super.finalCalls(node).map(({ operation }) => this.#readLatest(operation.key as number, node));
  }

  #readLatest(key: number, node: string): Call {
    return { node, ...this.read(key, Math.max(0, ...this.#tokens.values())) };
  }

  protected read(key: number, token: number): Omit<Call, 'node'> {
    return readByToken(key, token, true);
  }
}

/** The operations for client charts, which add the tokens themselves. */
class ChartSessions extends TokenClients {
  protected override read(key: number): Omit<Call, 'node'> {
    return readByToken(key, undefined, true);
  }
}

function readByToken(key: number, token: number | undefined, prefersFollower: boolean): Omit<Call, 'node'> {
  const request = { type: 'ryw_read', key, prefer_follower: prefersFollower };
  if (token === undefined) return { operation: { f: 'ryw_read', key }, request };
  return { operation: { f: 'ryw_read', key, token }, request: { ...request, last_write_index: token } };
}

const SESSION_END_SHARE = 0.03;
const FOLLOWER_SHARE = 0.8;

/** Clients of our own store, with one session each. They also leave tokens out, and send tokens beyond the log. */
class SessionClients extends RegisterClients {
  readonly #sessions = new Map<number, Session>();
  #started = 0;

  override next(client: number): Call {
    let session = this.#sessions.get(client);
    if (session === undefined || this.prng.chance(SESSION_END_SHARE)) session = this.#startSession(client);
    const node = session.visit();
    const kind = draw(this.mix, this.prng);
    const key = this.keyOf(client);
    const call = kind === 'ryw_read' ? this.#readByToken(session, key) : this.register(kind, key);
    return { ...call, node, operation: { ...call.operation, session: session.name } };
  }

  override ended(client: number, call: Call, reply: Reply): CallOutcome {
    const outcome = super.ended(client, call, reply);
    const session = this.#sessions.get(client);
    if (session === undefined || session.name !== call.operation.session) return outcome;
    if (outcome.shownIndex !== undefined) session.learn(outcome.shownIndex);
    if (call.operation.f === 'cas' && outcome.type === 'fail') session.refused();
    return outcome;
  }

  override scenario(client: number): ScenarioStep[] {
    const session = this.#startSession(client);
    const key = this.reserveKey();
    const inSession = (kind: string) => () => {
      const { operation, request } =
        kind === 'write' ? this.register(kind, key) : readByToken(key, session.shownIndex, true);
      return { request, operation: { ...operation, session: session.name } };
    };
    return [...super.scenario(client), ...SESSION_SCENARIO.map(inSession)];
  }

  #startSession(client: number): Session {
    this.#started += 1;
    const session = new Session(`s${this.#started}`, this.prng, this.options.nodes);
    this.#sessions.set(client, session);
    return session;
  }

  #readByToken(session: Session, key: number): Omit<Call, 'node'> {
    const token = session.token();
    return readByToken(key, token, this.prng.chance(FOLLOWER_SHARE) && session.mayFollow(token));
  }
}

/** The share of sessions that stay with one node as long as it is a member. */
const STAYING_SHARE = 0.6;
const MOVE_SHARE = 0.4;
/** The share of reads without a token, while the node remembers the index of the session. */
const RELYING_SHARE = 0.7;
/**
 * The share of reads whose token is above every index that the session has seen. The node may or may not reach that
 * index in time.
 */
const FAR_TOKEN_SHARE = 0.04;
const FAR_TOKEN_REACH = 20;

/**
 * The session of one client: the highest log index in any of its replies, which it sends as its token to every node. As
 * long as all replies come from one node, that node remembers the index, and the token may be left out. After a restart
 * the node has forgotten the index, and must be aware of that.
 */
class Session {
  readonly name: string;
  readonly #prng: Prng;
  readonly #nodes: () => readonly string[];
  readonly #staysOnOneNode: boolean;
  shownIndex = 0;
  #currentNode: string | null = null;
  /** A refused cas has shown the client the state at some index, but an error does not contain the index. */
  #owesIndex = false;
  /** All replies to the session so far came from the current node. */
  #isKnownToNode = true;

  constructor(name: string, prng: Prng, nodes: () => readonly string[]) {
    this.name = name;
    this.#prng = prng;
    this.#nodes = nodes;
    this.#staysOnOneNode = prng.chance(STAYING_SHARE);
  }

  /** Chooses the next node. */
  visit(): string {
    const currentNode = this.#currentNode;
    const nodes = this.#nodes();
    const stays =
      currentNode !== null &&
      nodes.includes(currentNode) &&
      (this.#staysOnOneNode || !this.#prng.chance(MOVE_SHARE));
    const node = stays ? currentNode : this.#prng.pick(nodes);
    if (currentNode !== null && currentNode !== node) this.#isKnownToNode = false;
    this.#currentNode = node;
    return node;
  }

  /** The token for a read at the current node; undefined to rely on what the node remembers. */
  token(): number | undefined {
    if (this.#isKnownToNode && this.#prng.chance(RELYING_SHARE)) return undefined;
    if (!this.#prng.chance(FAR_TOKEN_SHARE)) return this.shownIndex;
    return this.shownIndex + 1 + this.#prng.below(FAR_TOKEN_REACH);
  }

  /** Whether a read with this token may go to a follower. It may not while the index of a refused cas is unknown. */
  mayFollow(token: number | undefined): boolean {
    return token === undefined || !this.#owesIndex;
  }

  /** Called when a cas was refused. */
  refused(): void {
    this.#owesIndex = true;
  }

  /** Called when a reply contained this index. */
  learn(shownIndex: number): void {
    this.#owesIndex = false;
    this.shownIndex = Math.max(this.shownIndex, shownIndex);
  }
}

/** Checks the registers like `lin-kv`, the session guarantees, and that all indices belong to one log. */
function sessionsVerdict(
  history: readonly HistoryEvent[],
  context: CheckContext,
  guarantees: readonly Guarantee[],
): HistoryVerdict {
  const registers = checkRegisters(history, context);
  const sessions = checkSessions(history, { guarantees });
  const indices = checkIndices(history);
  const { violations: broken, ...kept } = sessions;
  const { violations: misplaced, ...places } = indices;
  return {
    valid: worstOf([registers.valid, VALIDITY[sessions.verdict], VALIDITY[indices.verdict]]),
    headlines: [headlineOf(sessions, indices), ...registers.headlines],
    anomalies: [
      ...registers.anomalies,
      ...broken.map(({ guarantee, text }) => ({ type: guarantee.replaceAll(' ', '-'), text })),
      ...misplaced.map(({ text }) => ({ type: 'wrong-index', text })),
    ],
    contradictions: [...registers.contradictions, ...contradictionsIn(null, sessions, indices)],
    figures: [
      ...guaranteeFigures(sessions, guarantees),
      ['indices', indices.reason],
      ...readFigures(history),
    ],
    details: { ...registers.details, sessions: kept, indices: places },
  };
}

function headlineOf(sessions: SessionsResult, indices: IndicesResult): Headline {
  // If indices are wrong, the verdict on the sessions means nothing, because it depends on them.
  const { verdict, reason } =
    sessions.verdict !== 'illegal' && indices.verdict === 'illegal' ? indices : sessions;
  if (verdict === 'illegal') return { kind: 'bad', mark: 'SESSIONS BROKEN', text: reason };
  if (verdict === 'unknown') return { kind: 'fair', mark: 'SESSIONS UNKNOWN', text: reason };
  const count = formatNumber(sessions.sessions);
  return {
    kind: 'good',
    mark: 'SESSIONS KEPT',
    text: `every guarantee that could be checked held in ${count} sessions`,
  };
}

function guaranteeFigures({ guarantees }: SessionsResult, names: readonly Guarantee[]): Figure[] {
  return names.map((name) => {
    const { checked, violations } = guarantees[name];
    const wrong = violations === 0 ? '' : `, ${counted(violations, 'violation')}`;
    return [name, checked === 0 ? 'nothing to check' : `${counted(checked, 'operation')} checked${wrong}`];
  });
}

/** How the reads with tokens were served. */
function readFigures(history: readonly HistoryEvent[]): Figure[] {
  const served = history.filter(({ f, type }) => f === 'ryw_read' && type === 'ok');
  if (served.length === 0) return [['ryw_reads', 'none was served']];
  const own = served.filter(({ node, servedBy }) => node === servedBy);
  const waits = own.flatMap(({ waitedMs = 0 }) => (waitedMs > 0 ? [waitedMs] : []));
  const waited = percentilesOf(waits);
  const share = (count: number): string => formatShare(count / served.length);
  return [
    [
      'ryw_reads',
      `${share(own.length)} served by the node that was asked, the others by the leader; ${share(waits.length)} waited for the node to catch up` +
        (waited === null ? '' : ` (p50 ${formatMs(waited.p50)}, p99 ${formatMs(waited.p99)})`),
    ],
  ];
}
