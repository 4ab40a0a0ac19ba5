import { ERROR } from '../../../machines/error-codes.ts';
import { CLIENT_MUST_COMPLETE } from '../../core/maelstrom/protocol/chart-client.ts';
import type { Prng } from '../../core/util/prng.ts';
import { type HistoryEvent, hasDefiniteResult } from '../histories/history.ts';
import { operations } from '../histories/operations.ts';
import { NO_TIMEOUT_MS } from './client-driver.ts';
import { hasErrorCode, isUnsupported } from './maelstrom.ts';
import { describeAway, outsideAssumption, type ProgressRule, type Stall, type Waiting } from './progress.ts';
import { listReceivers } from './routing.ts';
import { type ChartActivity, TimeLimit } from './time-limit.ts';
import { held, type Judgement, limited, waived } from './verdict.ts';
import type {
  Call,
  CallOutcome,
  Doubt,
  OpenCall,
  ScenarioStep,
  UnaddressedCall,
  Workload,
} from './workload.ts';

/**
 * The rule of progress, for `check`, `sim` and `test` (docs/protocol-reference.md#progress). The load goes on in bursts on
 * a calm network. In each pause, every open request gets its reply, unless one of them blocks. Each kind of operation is
 * served. After faults, a miss counts only if it happens again once the time to recover is over. But only a lost message
 * or a crash excuses a missing reply, so a protocol that assumes neither owes every reply.
 */

/** In each tick of a burst, an idle client begins an operation with a probability that is drawn from `shares`. */
export type Bursts = {
  readonly count: number;
  readonly ticks: number;
  readonly shares: readonly number[];
  /** The times between the requests of one tick, which the ticks take in turn. */
  readonly gapsMs: readonly number[];
  /** So many requests are sent alone before the bursts, each followed by a pause. */
  readonly singles?: number;
  /** The least number of clients. */
  readonly clients: number;
};

/** A cluster after its faults, as a command presents it. Clients have the numbers that the workload knows them by. */
export type CalmCluster = {
  readonly workload: Workload;
  /** The running nodes that get the workload's requests. */
  readonly servers: readonly string[];
  /** The nodes that are down or cut off for good. */
  readonly away: readonly string[];
  readonly hadFaults: boolean;
  /** Whether no fault can have lost a request or its reply, and no node is away. */
  readonly owesEveryReply: boolean;
  /** The least time for a reply, for serving a kind of operation, and for the recovery. */
  readonly limitMs: number;
  /** If present, that time grows with the longest delay of the charts. */
  readonly activity?: ChartActivity | undefined;
  readonly bursts: Bursts;
  readonly prng: Prng;
  /** `program`: the nodes are not those of a user's protocol, so an option takes the place of the declaration. */
  readonly clientKind: 'chart' | 'default' | 'program';
  readonly mayIgnoreRequests: boolean;
  /** Whether the error 10 leaves a kind of operation out. Otherwise it fails the run, as in Maelstrom. */
  readonly mayLeaveOut: boolean;
  nowMs(): number;
  /** Whether nothing that follows counts, as when the run has left its assumption. */
  isOver(): boolean;
  listIdle(): readonly number[];
  /** Returns the number of a client that has made no call yet. */
  reserveClient(): number;
  drawCall(client: number): Call;
  /** Begins a call. `outcome` returns null until it has ended. */
  begin(client: number, call: Call): { readonly name: string; outcome(): CallOutcome | null };
  listOpen(): readonly OpenCall[];
  /** The calls that clients without a chart have given up, and that have got no late reply either. */
  listUnanswered(): readonly OpenCall[];
  /** The nodes that a client chart has asked for its latest operation since it last received a message. */
  listAwaited(client: string): readonly string[];
  /** Ends the open calls of clients without a chart, as a timeout does. */
  giveUp(): void;
  history(): readonly HistoryEvent[];
  /** Whether a client has got a reply after it has given up. */
  hasLateReply(client: string): boolean;
};

/** Returns calls that a new client makes in sequence before the bursts. Some node must serve each of them. */
export type Script = (client: number) => Iterable<ScenarioStep>;

/** What has become of the requests of one kind in one try. */
type Kind = {
  /** Such as `"txn" that writes`. */
  readonly name: string;
  readonly type: string;
  /** The node that must serve it. Without one, any server may. */
  readonly server: string | undefined;
  latest?: OpenCall;
  isServed: boolean;
  hasError10: boolean;
  /** How often a server has not served it, although it was the only new request. */
  refusals: number;
};

/** A call that the rule has begun. */
type Begun = { readonly kind: Kind; readonly call: OpenCall; outcome(): CallOutcome | null };

/** A client and its call, with the node to which it must go, if that is not the server whose turn it is. */
type Drawn = [client: number, call: UnaddressedCall | null, node?: string];

const TICK_MS = 20;
/** More clients share the operations of this many, so that a model's checker can decide the history. */
const MAX_ACTIVE_CLIENTS = 9;
/** A miss that depends on the timing must show in both tries, so the second one has so many times the bursts. */
const SECOND_TRY_FACTOR = 3;
/** The bursts end without a verdict after this many, but never before the time limit, which a refusal needs to count. */
const MAX_BURSTS = 40;
/** How many operations the clients draw to find one of a certain kind. */
const MAX_DRAWS = 200;
/** The delay before each further attempt to get a kind served. It doubles, and its maximum grows with the time limit. */
const BACKOFF_MS = { first: 100, most: 1600 };
/** After this time without a reply, the open requests are tested for whether one of them blocks. */
const PATIENCE_MS = 1000;

/** Completes "progress was not fully checked, because …". */
const DOUBTS: { readonly [doubt in Doubt | 'rare kind']: string } = {
  'unknown outcome': 'an operation either hangs or waits for a request of unknown outcome',
  'search limit': 'too many operations overlap to tell whether one hangs or must wait',
  'rare kind': 'the clients did not repeat a kind of operation that was refused',
};

const CHART_IS_STUCK = `Either the nodes are stuck, or the client is: ${CLIENT_MUST_COMPLETE}`;
const CHART_GAVE_UP = 'The client chart gave up, but a timeout is no reply';
const BUSY_NODE = 'A busy node must keep the request, or reply with an error. If nodes may ignore requests,';
const IF_IGNORED = {
  chart: `${BUSY_NODE} declare mayIgnoreRequests: true, or let the chart retry`,
  default: `${BUSY_NODE} declare mayIgnoreRequests: true, or add a client chart that retries`,
  program: `${BUSY_NODE} add --may-ignore-requests`,
};

/** Applies the rule to one run. */
export class CalmLoad {
  /** Whether the model has excused an operation. The verdict then depends on the history, and not only on the nodes. */
  hasExcused = false;
  readonly #cluster: CalmCluster;
  readonly #kinds = new Map<string, Kind>();
  /** The calls whose outcomes have not been counted yet. */
  readonly #calls = new Set<Begun>();
  /** The latest call of each client chart, if it needs a reply even after the chart has given up. */
  readonly #ofCharts = new Map<number, Begun>();
  /** The calls that have not blocked before their charts gave up. Asking the model is a search. */
  readonly #unblocked = new WeakSet<Begun>();
  /** The sticky clients whose node is away. */
  readonly #stranded = new Set<number>();
  readonly #limit: TimeLimit;
  #doubt: keyof typeof DOUBTS | null = null;
  #hasGivenUpBlocked = false;
  /** The number of backoffs in this try. */
  #backoffs = 0;
  /** The position of the server that has served a single request last. */
  #position = 0;

  constructor(cluster: CalmCluster) {
    this.#cluster = cluster;
    this.#limit = new TimeLimit(cluster.nowMs, cluster.activity, cluster.limitMs);
  }

  /** @returns the judgement of the rule, followed by what the protocol does not claim */
  *judge(rule: ProgressRule, script?: Script): Waiting<Judgement[] | Stall> {
    const cluster = this.#cluster;
    const stall = yield* this.#tryTwice(script, cluster.bursts.count);
    if (cluster.isOver()) return [outsideAssumption(rule)];
    if (stall !== null) return stall;
    const leftOut = [...this.#kinds.values()].filter((kind) => this.#isLeftOut(kind));
    const types = [...new Set(leftOut.map((kind) => kind.type))];
    const [type] = types;
    if (type !== undefined && !cluster.mayLeaveOut) {
      const problem = `served no "${type}", but replied with the error 10, "not supported", which Maelstrom rejects`;
      return { nodes: this.#listServers({ type }), problem, cause: { kind: 'unsupported', type } };
    }
    const doubt = this.#doubt && `progress was not fully checked, because ${DOUBTS[this.#doubt]}`;
    const waivers = [
      ...types.map((one) => `"${one}" was not required, because the nodes reply with the error 10`),
      ...(cluster.mayIgnoreRequests
        ? ['missing replies were allowed, because nodes may ignore requests']
        : []),
      ...(this.#hasGivenUpBlocked ? ['a blocked request needed no reply once its client chart gave up'] : []),
    ];
    return [
      doubt ? limited(rule, 'excuse', doubt) : held(rule),
      ...waivers.map((text) => waived(rule, text)),
    ];
  }

  /** The rule without its bursts, for what must precede the final reads. */
  prepare(script?: Script): Waiting<Stall | null> {
    return this.#tryTwice(script, 0);
  }

  *#tryTwice(script: Script | undefined, bursts: number): Waiting<Stall | null> {
    const cluster = this.#cluster;
    const beganMs = cluster.nowMs();
    if (cluster.hadFaults) yield* this.#giveUp();
    const stall = (yield* this.#awaitUnanswered()) ?? (yield* this.#try(script, bursts));
    // A client chart keeps its operation, which has had the time to recover.
    const isFinal =
      stall?.cause.kind === 'missing-reply' &&
      (cluster.owesEveryReply || this.#isKeptByChart(stall.cause.call));
    if (stall === null || isFinal || !cluster.hadFaults) return stall;
    yield* this.#giveUp();
    yield* this.#limit.wait(cluster.isOver, cluster.nowMs() - beganMs);
    return yield* this.#try(script, SECOND_TRY_FACTOR * bursts);
  }

  /** Waits for the replies to the requests that clients have given up, if the cluster owes them. */
  *#awaitUnanswered(): Waiting<Stall | null> {
    const { owesEveryReply, listUnanswered, listOpen, isOver } = this.#cluster;
    if (!owesEveryReply) return null;
    for (let owed = listUnanswered(); owed.length > 0 && !isOver(); owed = listUnanswered()) {
      const hasChanged = () => isOver() || listUnanswered().length !== owed.length;
      yield { ms: PATIENCE_MS, isDone: hasChanged };
      if (hasChanged()) continue;
      if (this.#blocks([...owed, ...listOpen()])) break;
      yield* this.#limit.wait(hasChanged, PATIENCE_MS);
      if (!hasChanged()) return this.#blameSilence(owed[0]!);
    }
    return null;
  }

  *#try(script: Script | undefined, bursts: number): Waiting<Stall | null> {
    const cluster = this.#cluster;
    this.#kinds.clear();
    this.#backoffs = 0;
    let stall = yield* this.#pause();
    if (script !== undefined) stall ??= yield* this.#play(script);
    if (bursts > 0) stall ??= yield* this.#runBursts(bursts);
    if (stall === null && bursts > 0) yield* this.#giveUp();
    return cluster.isOver() ? null : stall;
  }

  *#play(script: Script): Waiting<Stall | null> {
    const cluster = this.#cluster;
    const client = cluster.reserveClient();
    for (const step of script(client)) {
      const beganMs = cluster.nowMs();
      const first = step();
      if (first === null || cluster.isOver()) continue;
      if (first.changesNode) this.#position += 1;
      const { server, request } = first;
      const isOwed = (name: string) =>
        !cluster.mayIgnoreRequests && this.#listServers({ type: request.type }).includes(name);
      if (server !== undefined && !isOwed(server)) continue;
      const kind = this.#addKind(first, server);
      const unsent = [first];
      for (;;) {
        const stall = yield* this.#askInTurn(kind, () => [client, unsent.pop() ?? step()]);
        if (stall !== null) return stall;
        if (!this.#isOwed(kind) || !this.#isRefusedByAll(kind) || cluster.isOver()) break;
        if (this.#limit.hasPassed(beganMs)) return this.#blameRefusals(kind);
        yield this.#backOff();
      }
      // The step no longer applies.
      if (this.#isOwed(kind)) this.#kinds.delete(kind.name);
    }
    return null;
  }

  /** Runs so many bursts, and more while a kind is not served, or one of their requests that never blocks is open. */
  *#runBursts(least: number): Waiting<Stall | null> {
    const cluster = this.#cluster;
    const beganMs = cluster.nowMs();
    for (let left = cluster.bursts.singles ?? 0; left > 0 && !cluster.isOver(); left -= 1) {
      this.#sendNext(this.#listIdle()[0] ?? cluster.reserveClient());
      const stall = yield* this.#pause();
      if (stall !== null) return stall;
    }
    while (this.#listIdle().length < cluster.bursts.clients) cluster.reserveClient();
    // These requests have been open since the first look. Each of their replies renews the time limit.
    let waiting: readonly OpenCall[] | undefined;
    let repliedMs = beganMs;
    for (let count = 1, isFirstLook = true; !cluster.isOver(); count += 1) {
      yield* this.#burst();
      let stall = yield* this.#pause();
      // Each further pause would only run into the same limit.
      if (stall === null && count < least && this.#doubt !== 'search limit') continue;
      // A node may still be busy with the burst, although it has replied.
      if (stall === null && !isFirstLook) yield this.#backOff();
      for (const kind of this.#kinds.values())
        stall ??= yield* this.#askInTurn(kind, (server) => this.#drawCallOf(kind, server));
      if (stall !== null) return stall;
      const open = this.#listOpen();
      const remaining = waiting?.filter((call) => open.some((one) => isSameCall(one, call))) ?? open;
      if (remaining.length !== waiting?.length) repliedMs = cluster.nowMs();
      waiting = remaining;
      const isLate = this.#limit.hasPassed(beganMs);
      // Asking the model is a search through the history, so the bursts in between go without.
      const isDue = (call: OpenCall) => !((isFirstLook || isLate) && this.#blocks([call]));
      const queued = this.#listQueued(waiting).find(isDue);
      const owed = [...this.#kinds.values()].filter((kind) => this.#isOwed(kind) && isDue(kind.latest!));
      if (queued === undefined && owed.length === 0) return null;
      const refused = owed.find((kind) => this.#isRefusedByAll(kind));
      if (queued !== undefined && this.#limit.hasPassed(repliedMs)) return this.#blameSilence(queued);
      if (isLate && refused !== undefined) return this.#blameRefusals(refused);
      if (isLate && count >= MAX_BURSTS) break;
      isFirstLook = false;
    }
    this.#doubt = 'rare kind';
    return null;
  }

  /** A node may refuse a request because it is busy, or not in charge. So each server gets one of this kind alone. */
  *#askInTurn(kind: Kind, draw: (server: string) => Drawn): Waiting<Stall | null> {
    const { isOver } = this.#cluster;
    const servers = this.#listServers(kind);
    for (let turn = 0; turn < servers.length && this.#isOwed(kind) && !isOver(); turn += 1) {
      const position = (this.#position + kind.refusals) % servers.length;
      const [client, call, node = servers[position]!] = draw(servers[position]!);
      if (call === null) break;
      this.#send(client, { ...call, node }, kind);
      const stall = yield* this.#pause();
      if (stall !== null) return stall;
      if (kind.isServed) this.#position = position;
      else kind.refusals += 1;
    }
    return null;
  }

  /**
   * A client sends only what its own replies allow, so there may be none that can. A sticky client keeps its node, so one
   * of this server is preferred.
   */
  #drawCallOf({ name }: Kind, server: string): Drawn {
    const idle = this.#listIdle();
    let elsewhere: Drawn = [-1, null];
    for (let draws = 0; draws < MAX_DRAWS && idle.length > 0; draws += 1) {
      const client = idle[draws % idle.length]!;
      const call = this.#cluster.drawCall(client);
      if (nameKind(call) !== name || this.#isStranded(call)) continue;
      if (!this.#cluster.workload.hasStickyClients || call.node === server) return [client, call];
      elsewhere = [client, call, this.#cluster.away.includes(call.node) ? server : call.node];
    }
    return elsewhere;
  }

  *#burst(): Waiting<void> {
    const cluster = this.#cluster;
    const { prng, bursts } = cluster;
    // If all clients wait, only a new one can unblock them.
    if (this.#listIdle().length === 0) cluster.reserveClient();
    for (let tick = 0; tick < bursts.ticks && !cluster.isOver(); tick += 1) {
      const idle = this.#listIdle();
      const scale = Math.min(1, Math.max(MAX_ACTIVE_CLIENTS, bursts.clients) / idle.length);
      const share = scale * prng.pick(bursts.shares);
      const gapMs = bursts.gapsMs[tick % bursts.gapsMs.length]!;
      for (const client of idle) {
        if (!prng.chance(share)) continue;
        this.#sendNext(client);
        if (gapMs > 0) yield { ms: gapMs };
      }
      yield { ms: TICK_MS };
    }
  }

  /** Waits for the replies to all open requests, unless one of them blocks. Each reply renews the time limit. */
  *#pause(): Waiting<Stall | null> {
    const cluster = this.#cluster;
    const { limitMs } = cluster;
    const patienceMs = Math.min(PATIENCE_MS, limitMs);
    this.#doubt = null;
    if (cluster.mayIgnoreRequests && cluster.clientKind !== 'chart') {
      const ms = Math.max(patienceMs, Math.min(patienceMs * 2 ** this.#backoffs, limitMs / 4));
      yield { ms, isDone: () => this.#listOpen().length === 0 };
      yield* this.#giveUp();
    }
    for (let open = this.#listOpen(); open.length > 0 && !cluster.isOver(); open = this.#listOpen()) {
      const isSame = (one: OpenCall, index: number) => isSameCall(one, open[index]!);
      const hasChanged = () => {
        const now = this.#listOpen();
        return cluster.isOver() || now.length !== open.length || !now.every(isSame);
      };
      yield { ms: patienceMs, isDone: hasChanged };
      if (hasChanged()) continue;
      if (this.#blocks(open) || this.#mayWaitForAbandoned()) break;
      yield* this.#limit.wait(hasChanged, patienceMs);
      if (!hasChanged()) return this.#blameSilence(open[0]!);
    }
    this.#countOutcomes();
    return null;
  }

  *#giveUp(): Waiting<void> {
    const cluster = this.#cluster;
    this.#ofCharts.clear();
    if (cluster.clientKind === 'chart' || cluster.listOpen().length === 0) return;
    cluster.giveUp();
    yield { ms: PATIENCE_MS, isDone: () => cluster.listOpen().length === 0 };
  }

  #backOff() {
    const mostMs = BACKOFF_MS.most * (this.#limit.ms / this.#cluster.limitMs);
    return { ms: Math.min(BACKOFF_MS.first * 2 ** this.#backoffs++, mostMs) };
  }

  /** The running nodes that get the requests of this type. */
  #listServers({ type, server }: Pick<Kind, 'type'> & Partial<Kind>): readonly string[] {
    const { workload, servers, away } = this.#cluster;
    return server === undefined ? listReceivers(workload, type, servers, away) : [server];
  }

  #isRefusedByAll(kind: Kind): boolean {
    return kind.refusals >= this.#listServers(kind).length;
  }

  #sendNext(client: number): void {
    const call = this.#cluster.drawCall(client);
    if (this.#isStranded(call)) {
      // New clients take the nodes in turn, so the load moves to those that remain.
      this.#stranded.add(client);
      this.#cluster.reserveClient();
      return;
    }
    const servers = this.#listServers({ type: call.request.type });
    const node = servers.includes(call.node) ? call.node : servers[client % servers.length]!;
    this.#send(client, { ...call, node }, this.#kinds.get(nameKind(call)) ?? this.#addKind(call));
  }

  /** Whether this is the call of a sticky client whose node is away, while other clients still have a node for it. */
  #isStranded({ node, request }: Call): boolean {
    const { workload, away } = this.#cluster;
    if (!workload.hasStickyClients || !away.includes(node)) return false;
    return workload.listHandlers?.(request.type).some((name) => !away.includes(name)) ?? true;
  }

  #addKind(call: UnaddressedCall, server?: string): Kind {
    const name = nameKind(call);
    const kind = { name, type: call.request.type, server, isServed: false, hasError10: false, refusals: 0 };
    this.#kinds.set(name, kind);
    return kind;
  }

  #send(client: number, call: Call, kind: Kind): void {
    const cluster = this.#cluster;
    const { name, outcome } = cluster.begin(client, { ...call, timeoutMs: NO_TIMEOUT_MS });
    kind.latest = { client: name, node: call.node, request: call.request };
    const begun = { kind, call: kind.latest, outcome };
    this.#calls.add(begun);
    if (cluster.clientKind === 'chart' && !cluster.mayIgnoreRequests) this.#ofCharts.set(client, begun);
  }

  #countOutcomes(): void {
    for (const call of this.#calls) {
      const { kind } = call;
      const outcome = call.outcome();
      if (outcome === null) continue;
      this.#calls.delete(call);
      // The code 11 means "not now", so it says nothing about the request.
      const isRefusal =
        outcome.type === 'fail' &&
        !isUnsupported(outcome) &&
        !hasErrorCode(outcome, ERROR.temporarilyUnavailable);
      if (hasDefiniteResult(outcome) || (isRefusal && this.#cluster.workload.refusalsServe))
        kind.isServed = true;
      kind.hasError10 ||= isUnsupported(outcome);
    }
  }

  /** Where each node serves by itself, a client chart may belong to a node that is away. */
  #listOpen(): readonly OpenCall[] {
    const { workload, away } = this.#cluster;
    const open = this.#cluster
      .listOpen()
      .filter(({ node }) => workload.needs !== 'one' || !away.includes(node));
    const givenUp = this.#findGivenUp();
    // `check` copies requests, but a call must be the same one before and after its chart gives up.
    const begun = [...this.#ofCharts.values()].map(({ call }) => call);
    const kept = open.map((one) => begun.find(({ client }) => client === one.client) ?? one);
    return [...kept, ...givenUp.values()];
  }

  /** A client that has given up makes no further call, so the next message to it is the late reply. */
  #listIdle(): number[] {
    const givenUp = this.#findGivenUp();
    return this.#cluster.listIdle().filter((client) => !givenUp.has(client) && !this.#stranded.has(client));
  }

  /** The requests that client charts have given up, and to which a running node still owes a reply, by their clients. */
  #findGivenUp(): Map<number, OpenCall> {
    const { away, listAwaited } = this.#cluster;
    const givenUp = new Map<number, OpenCall>();
    for (const [client, begun] of this.#ofCharts) {
      const outcome = begun.outcome();
      if (outcome === null) continue;
      const node = listAwaited(begun.call.client).find((one) => !away.includes(one));
      if (node === undefined || !hasErrorCode(outcome, ERROR.timeout) || this.#hasBlocked(begun))
        this.#ofCharts.delete(client);
      else givenUp.set(client, { ...begun.call, node });
    }
    return givenUp;
  }

  /** Whether a client's latest call can block, and some request was blocked at a moment while it was open. */
  #hasBlocked(begun: Begun): boolean {
    const { workload } = this.#cluster;
    if (workload.mustWait === undefined || this.#unblocked.has(begun)) return false;
    const history = this.#cluster.history();
    const first = history.findLastIndex((one) => one.type === 'invoke' && one.client === begun.call.client);
    const last = history.findIndex((one, index) => index > first && one.process === history[first]!.process);
    const canBlock = this.#listQueued([begun.call]).length === 0;
    for (let end = first + 1; canBlock && end <= last; end += 1) {
      const earlier = history.slice(0, end);
      if (!workload.mustWait(listUnknown(earlier), earlier, ({ completion }) => completion !== undefined))
        continue;
      this.hasExcused = true;
      this.#hasGivenUpBlocked = true;
      return true;
    }
    this.#unblocked.add(begun);
    return false;
  }

  #isKeptByChart({ client }: OpenCall): boolean {
    const cluster = this.#cluster;
    return cluster.clientKind === 'chart' && cluster.listOpen().some((one) => one.client === client);
  }

  /** Those of these requests that can only be queued behind another one. */
  #listQueued(open: readonly OpenCall[]): OpenCall[] {
    const { workload, history } = this.#cluster;
    return open.length === 0 ? [] : (workload.listNonBlocking?.(open, history()) ?? []);
  }

  /** A kind with an open request is the concern of the pause. */
  #isOwed(kind: Kind): boolean {
    return !kind.isServed && !this.#isLeftOut(kind) && ![...this.#calls].some((one) => one.kind === kind);
  }

  /** A kind that the cluster has served before is not left out, and one server may lack what another one has. */
  #isLeftOut(kind: Kind): boolean {
    if (kind.isServed || !kind.hasError10 || !this.#isRefusedByAll(kind)) return false;
    return !this.#cluster.history().some((one) => one.f === kind.type && hasDefiniteResult(one));
  }

  #blameRefusals(kind: Kind): Stall {
    const { name, type } = kind;
    const problem = `served no ${name} ${this.#limit.text} after the last fault${describeAway(this.#cluster.away)}`;
    return { nodes: this.#listServers(kind), problem, cause: { kind: 'unserved', type } };
  }

  #blameSilence(call: OpenCall): Stall {
    const { away, clientKind } = this.#cluster;
    const { client, node, request } = call;
    const when = `${this.#limit.text} on a calm network${describeAway(away)}`;
    const cause = { kind: 'missing-reply', call } as const;
    if (this.#isKeptByChart(call)) {
      const problem = `did not complete its "${request.type}" ${when}. ${CHART_IS_STUCK}`;
      return { nodes: [client], problem, cause };
    }
    const remark = clientKind === 'chart' ? `. ${CHART_GAVE_UP}` : '';
    const problem = `never replied to the "${request.type}" of ${client} ${when}${remark}`;
    return { nodes: [node], problem, cause, ifIgnored: IF_IGNORED[clientKind] };
  }

  /** A request whose client has given up may still block at the head of a node's queue. */
  #mayWaitForAbandoned(): boolean {
    const cluster = this.#cluster;
    if (cluster.workload.mustWait === undefined) return false;
    const calls = listUnknown(cluster.history());
    if (calls.length <= cluster.listOpen().length + this.#findGivenUp().size || !this.#blocks(calls))
      return false;
    this.#doubt ??= 'unknown outcome';
    return true;
  }

  /**
   * Whether one of these calls blocks after some linearization of the history. No open request has taken effect in it, or
   * else two of them could excuse each other. Without faults, nor has any other request that got no reply.
   */
  #blocks(calls: readonly OpenCall[]): boolean {
    const cluster = this.#cluster;
    if (cluster.workload.mustWait === undefined) return false;
    const history = cluster.history();
    const open = [...cluster.listOpen(), ...this.#findGivenUp().values()].map(({ client }) =>
      history.findLast((one) => one.type === 'invoke' && one.client === client),
    );
    const excuse = cluster.workload.mustWait(calls, history, ({ invocation, completion }) => {
      if (open.includes(invocation)) return false;
      const hasReply = completion !== undefined && completion.error !== 'no reply';
      return cluster.hadFaults || hasReply || cluster.hasLateReply(invocation.client!);
    });
    if (typeof excuse === 'string') this.#doubt = excuse;
    this.hasExcused ||= excuse !== false;
    return excuse !== false;
  }
}

/** The calls that are open, or have ended with an unknown outcome. */
function listUnknown(history: readonly HistoryEvent[]): OpenCall[] {
  const unknown = operations(history, false).filter(({ outcome }) => outcome === 'info');
  return unknown.map(({ invocation: { client, node, f, value } }) => ({
    client: client!,
    node: node!,
    request: { ...(value as object), type: f },
  }));
}

function isSameCall(one: OpenCall, other: OpenCall): boolean {
  return one.client === other.client && one.request === other.request;
}

function nameKind({ request, variant }: UnaddressedCall): string {
  return variant === undefined ? `"${request.type}"` : `"${request.type}" ${variant}`;
}
