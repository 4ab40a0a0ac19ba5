import { formatMs, formatNumber, formatShare } from '../../util/format.ts';
import { percentilesOf } from '../../util/percentiles.ts';
import type { Prng } from '../../util/prng.ts';
import {
  checkIndices,
  checkSessions,
  contradictionsIn,
  GUARANTEES,
  type HistoryEvent,
  type IndicesResult,
  type SessionsResult,
} from '../histories/index.ts';
import { checkRegisters, linKv, RegisterClients } from './lin-kv.ts';
import { anything, type FieldRule, index, type ReplyShapes, type Shape } from './replies.ts';
import {
  type Call,
  type CheckContext,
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

const REPLIES: ReplyShapes = {
  read: [{ type: 'read_ok', fields: { value: anything, commit_index: index } }],
  write: [{ type: 'write_ok', fields: { commit_index: index } }],
  cas: [{ type: 'cas_ok', fields: { commit_index: index } }],
  ryw_read: [
    {
      type: 'ryw_read_ok',
      fields: {
        value: anything,
        served_by: nodeName,
        follower_applied_index: index,
        waited_ms: milliseconds,
      },
      rule: SERVED_HERE,
    },
    {
      type: 'ryw_read_ok',
      fields: { value: anything, served_by: nodeName, reason, commit_index: index },
      rule: SERVED_ELSEWHERE,
    },
  ],
};

/** The registers of `lin-kv`, whose replies show log indices, and reads that followers may serve. */
export const rywKv: Workload = {
  ...linKv,
  name: 'ryw-kv',
  help: 'the same, and clients also read from followers; the four session guarantees must hold, too',
  replies: REPLIES,
  mix: { read: 15, write: 20, cas: 15, ryw_read: 50 },
  clients: (options) => new SessionClients(options, rywKv.mix),
  check: sessionsVerdict,
};

const SESSION_END_SHARE = 0.03;
const FOLLOWER_SHARE = 0.8;

/** Clients with one session each, which may use several nodes. */
class SessionClients extends RegisterClients {
  readonly #mix: Mix;
  readonly #sessions = new Map<number, Session>();
  #started = 0;

  constructor(options: ClientsOptions, mix: Mix) {
    super(options, mix);
    this.#mix = options.mix ?? mix;
  }

  override next(client: number): Call {
    let session = this.#sessions.get(client);
    if (session === undefined || this.prng.chance(SESSION_END_SHARE)) {
      this.#started += 1;
      session = new Session(`s${this.#started}`, this.prng, this.options.nodes);
      this.#sessions.set(client, session);
    }
    const node = session.visit();
    const kind = draw(this.#mix, this.prng);
    const key = this.keyOf(client);
    const call = kind === 'ryw_read' ? this.#readByToken(session, key) : this.register(kind, key);
    return { ...call, node, operation: { ...call.operation, session: session.name } };
  }

  override ended(client: number, call: Call, reply: Reply): Outcome {
    const outcome = super.ended(client, call, reply);
    const session = this.#sessions.get(client);
    if (session === undefined || session.name !== call.operation.session) return outcome;
    if (outcome.shownIndex !== undefined) session.learn(outcome.shownIndex);
    if (call.operation.f === 'cas' && outcome.type === 'fail') session.refused();
    return outcome;
  }

  #readByToken(session: Session, key: number): Omit<Call, 'node'> {
    const token = session.token();
    const prefersFollower = this.prng.chance(FOLLOWER_SHARE) && session.mayFollow(token);
    const request = { type: 'ryw_read', key, prefer_follower: prefersFollower };
    if (token === undefined) return { operation: { f: 'ryw_read', key }, request };
    return { operation: { f: 'ryw_read', key, token }, request: { ...request, last_write_index: token } };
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
  readonly #stays: boolean;
  #shownIndex = 0;
  #at: string | null = null;
  /** A refused cas has shown the client the state at some index, but an error does not contain the index. */
  #owesIndex = false;
  /** All replies to the session so far came from the current node. */
  #isKnown = true;

  constructor(name: string, prng: Prng, nodes: () => readonly string[]) {
    this.name = name;
    this.#prng = prng;
    this.#nodes = nodes;
    this.#stays = prng.chance(STAYING_SHARE);
  }

  /** Chooses the next node. */
  visit(): string {
    const at = this.#at;
    const nodes = this.#nodes();
    const stays = at !== null && nodes.includes(at) && (this.#stays || !this.#prng.chance(MOVE_SHARE));
    const node = stays ? at : this.#prng.pick(nodes);
    if (at !== null && at !== node) this.#isKnown = false;
    this.#at = node;
    return node;
  }

  /** The token for a read at the current node; undefined to rely on what the node remembers. */
  token(): number | undefined {
    if (this.#isKnown && this.#prng.chance(RELYING_SHARE)) return undefined;
    if (!this.#prng.chance(FAR_TOKEN_SHARE)) return this.#shownIndex;
    return this.#shownIndex + 1 + this.#prng.below(FAR_TOKEN_REACH);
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
    this.#shownIndex = Math.max(this.#shownIndex, shownIndex);
  }
}

/** Checks the registers like `lin-kv`, the session guarantees, and that all indices belong to one log. */
function sessionsVerdict(history: readonly HistoryEvent[], context: CheckContext): Verdict {
  const registers = checkRegisters(history, context);
  const sessions = checkSessions(history);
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
    figures: [...guaranteeFigures(sessions), ['indices', indices.reason], ...readFigures(history)],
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

function guaranteeFigures({ guarantees }: SessionsResult): Figure[] {
  return GUARANTEES.map((name) => {
    const { checked, violations } = guarantees[name];
    const wrong = violations === 0 ? '' : `, ${formatNumber(violations)} violations`;
    return [name, checked === 0 ? 'nothing to check' : `${formatNumber(checked)} operations checked${wrong}`];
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
