import { type ChartClient, CLIENT_MUST_COMPLETE } from '../../maelstrom/protocol/chart-client.ts';
import type { ProtocolDefinition } from '../../maelstrom/protocol/definition.ts';
import { inWords } from '../../util/usage.ts';
import { isTolerated, listOutages } from '../faults/outage.ts';
import { type HistoryEvent, hasDefiniteResult } from '../histories/history.ts';
import { operations, type RecordedOperation } from '../histories/operations.ts';
import { isSameTarget, listUnanswered, type QuietPeriod } from './unanswered.ts';
import { held, type Judgement, limited, unjudged, waived } from './verdict.ts';
import type {
  Call,
  CallOutcome,
  Clients,
  Doubt,
  Probe,
  Request,
  ScenarioStep,
  Workload,
} from './workload.ts';

/**
 * The definition of progress, for `check`, `sim` and `test`. When the faults have ended, every open operation completes,
 * and every kind of operation is served again. A node that serves replies to each request that no fault has disturbed.
 * Only an operation that must wait is excused. With `tolerates`, the same holds while some nodes stay away.
 * If the history leaves open whether an operation must wait, the verdict says so.
 */

export const RECOVERY_RULE = 'the cluster serves requests again';
export const TOLERANCE_RULE = 'the service goes on while the tolerated nodes are away';
export type ProgressRule = typeof RECOVERY_RULE | typeof TOLERANCE_RULE;

/** How long the cluster gets for one operation. `test` takes its limit from `--recovery-timeout`. */
export const RECOVERY_MS = 30_000;
/** How long `sim` and `test` repeat the final reads at a node that may refuse them for ever. */
export const FINAL_READS_MS = 2000;
/** The pause after each node has been asked once. It doubles. */
const PAUSE_MS = { first: 100, most: 1600 };
/** After this time, an open operation is tested for whether it must wait. */
const PATIENCE_MS = 1000;
/** The most operations that a client performs only to get to a kind that depends on its earlier replies. */
const MAX_DETOURS = 20;
/** The most requests without a reply that are sent again. Each may cost a timeout. */
const MAX_REPEATS = 3;
/** A change of leader can cost one reply. A node fails if it omits the same one in so many scenarios in a row. */
const OMISSIONS = 3;

/** Completes "progress was not fully checked, because …". */
const DOUBTS: { readonly [doubt in Doubt]: string } = {
  'unknown outcome': 'an operation either hangs or waits for a request of unknown outcome',
  'search limit': 'too many operations overlap to tell whether one hangs or must wait',
};

const EARLY_OMISSION = 'a request got no reply, but its node may have been a follower, or still starting';

/** The caller lets the cluster run for this time, or until `isDone` holds. */
export type Wait = { readonly ms: number; readonly isDone?: () => boolean };
export type Waiting<Result> = Generator<Wait, Result, undefined>;

/** An operation of a client, which has this name on the network. */
export type OpenCall = { readonly client: string; readonly node: string; readonly request: Request };

/** How a cluster has failed to make progress. The problem completes a sentence that begins with these nodes or this client. */
export type Stall = { readonly nodes: readonly string[]; readonly problem: string };

/** A node has not replied to a call, but has served its repetition. */
type Omission = { readonly client: string; readonly node: string; readonly kind: string };

/** A cluster after its faults, as a command presents it. Clients have the numbers that the workload knows them by. */
export type ProbedCluster = {
  readonly workload: Workload;
  readonly clients: Pick<Clients, 'next' | 'listProbes' | 'scenario'>;
  /** The running nodes that get the workload's requests. */
  readonly servers: readonly string[];
  /** The nodes that are down or cut off for good. */
  readonly away: readonly string[];
  readonly limitMs: number;
  /** Whether each server must respond. It must anyway if the workload lets each node serve by itself. */
  readonly asksEveryNode: boolean;
  /** Further requests that some node must serve. */
  readonly extraProbes: readonly Probe[];
  nowMs(): number;
  /** Whether nothing that follows counts, as when the run has left its assumption. */
  isOver(): boolean;
  /** The earlier clients that can begin an operation, such as those of the load. */
  listIdle(): readonly number[];
  /** Returns the number of a client that has made no call yet. */
  reserveClient(): number;
  /** Begins a call. `outcome` returns null until it has ended, which a client without a chart does at its timeout. */
  begin(client: number, call: Call): { readonly name: string; outcome(): CallOutcome | null };
  /** The operations that client charts have not completed. */
  listOpen(): readonly OpenCall[];
  history(): readonly HistoryEvent[];
  /** Whether no fault can have cost this operation its reply. */
  isUndisturbed(invocation: HistoryEvent): boolean;
  /** Whether a client has got a reply after its timeout. */
  hasLateReply(client: string): boolean;
  /** The timeout of a plain client chart counts as a missing reply. Other charts may have asked the wrong node. */
  findChart?(client: string): Pick<ChartClient, 'isPlain' | 'hasTimedOut'> | undefined;
  /** Null if any reply may have been lost, or if clients have charts. */
  findQuietPeriod(): QuietPeriod | null;
};

/** Why a protocol need not make progress while these nodes have crashed for good; null if it must. */
export function findWaiver(
  rule: ProgressRule,
  protocol: ProtocolDefinition,
  nodes: readonly string[],
  stopped: readonly string[] = [],
): Judgement | null {
  if (protocol.safetyOnly)
    return waived(rule, 'the protocol claims only safety, so progress was not required');
  if (rule === TOLERANCE_RULE && listOutages(protocol, nodes, []).length === 0)
    return waived(rule, 'service during a fault was not required');
  if (isTolerated(protocol, nodes, stopped)) return null;
  return waived(
    rule,
    'progress was not required after a permanent crash that the protocol does not tolerate',
  );
}

/** A property that a run has not judged, because it has left the protocol's assumption. */
export function outsideAssumption(property: string): Judgement {
  return unjudged(
    property,
    'assumption',
    `"${property}" could not be checked, because the run left "assuming"`,
  );
}

export const NOTHING_TO_TOLERATE = unjudged(
  TOLERANCE_RULE,
  'no operation',
  '"tolerates" could not be checked, because the protocol has neither a workload nor a liveness property',
);

export function describeStall({ nodes, problem }: Stall): string {
  return `${nodes.join(', ')} ${problem}`;
}

/** `, while n1 and n2 were away`; empty without such nodes. */
export function describeAway(away: readonly string[]): string {
  return away.length === 0
    ? ''
    : `, while ${inWords(away, 'and')} ${away.length === 1 ? 'was' : 'were'} away`;
}

function describePeriod({ limitMs, away }: ProbedCluster): string {
  return `within ${limitMs / 1000} s after the last fault${describeAway(away)}`;
}

/** Applies the definition to one run. */
export class ProgressCheck {
  /** Whether an operation was excused. The verdict then depends on the history, and not only on the nodes. */
  hasExcused = false;
  readonly #cluster: ProbedCluster;
  readonly #served = new Set<string>();
  /** The kinds that are excused until another kind has been served. */
  readonly #blocked = new Map<string, true | Doubt>();
  /** What excuses the operations that client charts keep open; false if there are none. */
  #openExcuse: boolean | Doubt = false;
  /** The failed attempts at each kind since it was last served. Those up to `lastCount` wait for the whole limit. */
  readonly #failures = new Map<
    string,
    { readonly firstNode: number; readonly deadlineMs: number; count: number; lastCount: number | null }
  >();
  /** The position of the server that has served last. */
  #lastNode = 0;
  #client: number | null = null;
  #unusedClient: number | null = null;
  #detours = 0;
  /** Whether a probe got no reply from the node that had served the one before it. */
  #hasMissedReply = false;

  constructor(cluster: ProbedCluster) {
    this.#cluster = cluster;
  }

  /** @param scenario when the workload's scenario follows the probes */
  *judge(
    rule: ProgressRule,
    scenario: 'always' | 'after a missing reply' = 'after a missing reply',
  ): Waiting<Judgement | Stall> {
    const period = rule === RECOVERY_RULE ? this.#cluster.findQuietPeriod() : null;
    // A probe could wake a request that the nodes have forgotten, or make it wait again.
    const unanswered = yield* this.#awaitReplies(period);
    let failure =
      (yield* this.awaitOperations()) ??
      (yield* this.#repeat(unanswered)) ??
      (yield* this.#serveEachKind()) ??
      (yield* this.#hearEachNode()) ??
      (yield* this.#findForgotten(unanswered));
    if (!this.hasExcused && (scenario === 'always' || this.#hasMissedReply))
      failure ??= yield* this.playScenario(scenario === 'always');
    if (this.#cluster.isOver()) return outsideAssumption(rule);
    if (failure !== null) return failure;
    const doubt = [this.#openExcuse, ...this.#blocked.values()].find((one) => typeof one === 'string');
    if (doubt !== undefined)
      return limited(rule, 'excuse', `progress was not fully checked, because ${DOUBTS[doubt]}`);
    if (period?.servesAtOnce === false && this.#listOwed({ ...period, servesAtOnce: true }).length > 0)
      return limited(rule, 'excuse', EARLY_OMISSION);
    const missing = this.#listMissingKinds().map((kind) => `"${kind}"`);
    if (missing.length === 0) return held(rule);
    return limited(rule, 'no operation', `no client could send ${inWords(missing)} after the faults`);
  }

  /**
   * Waits until the client charts have completed their operations, apart from those that must wait. Each completion
   * renews the time limit.
   */
  *awaitOperations(): Waiting<Stall | null> {
    const cluster = this.#cluster;
    // Where each node serves by itself, a client may belong to one node.
    const listOpen = () =>
      cluster
        .listOpen()
        .filter(({ node }) => cluster.workload.needs !== 'one' || !cluster.away.includes(node));
    this.#openExcuse = false;
    for (let open = listOpen(); open.length > 0 && !cluster.isOver(); open = listOpen()) {
      const isSame = (one: OpenCall, index: number) =>
        one.client === open[index]!.client && one.request === open[index]!.request;
      const hasChanged = () => {
        const now = listOpen();
        return cluster.isOver() || now.length !== open.length || !now.every(isSame);
      };
      const patienceMs = Math.min(PATIENCE_MS, cluster.limitMs);
      yield { ms: patienceMs, isDone: hasChanged };
      if (hasChanged()) continue;
      this.#openExcuse = this.#mustWait(open);
      if (this.#openExcuse) return null;
      yield { ms: cluster.limitMs - patienceMs, isDone: hasChanged };
      if (hasChanged()) continue;
      const { client, request } = open.find((one) => !this.#mustWait([one])) ?? open[0]!;
      const problem = `did not complete its "${request.type}" ${describePeriod(cluster)}. Either the nodes are stuck, or the client is: ${CLIENT_MUST_COMPLETE}`;
      return { nodes: [client], problem };
    }
    return null;
  }

  /** The requests without a reply, unless they must wait. */
  #listOwed(period: QuietPeriod | null): HistoryEvent[] {
    const cluster = this.#cluster;
    const all = listUnanswered(period).filter(
      ({ client, node }) => cluster.servers.includes(node!) && !cluster.hasLateReply(client!),
    );
    return all.length === 0 || this.#mustWait(all.map(toCall)) ? [] : all;
  }

  /** Waits for the replies that no fault can have cost. @returns the requests that get none, and need not wait */
  *#awaitReplies(period: QuietPeriod | null): Waiting<HistoryEvent[]> {
    const cluster = this.#cluster;
    const early = this.#listOwed(period);
    if (early.length === 0) return [];
    yield {
      ms: cluster.limitMs,
      isDone: () => cluster.isOver() || early.every(({ client }) => cluster.hasLateReply(client!)),
    };
    const late = this.#listOwed(cluster.findQuietPeriod());
    const unblocked = late.filter((one) => !this.#mustWait([toCall(one)]));
    return unblocked.length > 0 ? unblocked : late;
  }

  /** Sends some of these requests again, since no probe may have their arguments. A follower ignores them again. */
  *#repeat(unanswered: readonly HistoryEvent[]): Waiting<Stall | null> {
    const cluster = this.#cluster;
    if (!this.#mayIgnoreRequests || cluster.workload.mustWait === undefined) return null;
    for (const invocation of unanswered.slice(-MAX_REPEATS)) {
      const { node, request } = toCall(invocation);
      const operation = { f: invocation.f, value: invocation.value! };
      const { outcome, failure } = yield* this.#attempt(
        cluster.reserveClient(),
        { operation, request },
        node,
      );
      if (outcome === null) return failure;
      if (hasDefiniteResult(outcome)) return this.#blame(invocation);
    }
    return null;
  }

  #blame({ node, client, f }: HistoryEvent): Stall {
    const reason = this.#cluster.workload.mustWait ? ', and it need not wait' : '';
    return {
      nodes: [node!],
      problem: `never replied to the "${f}" of ${client}, although no fault disturbed that request${reason}`,
    };
  }

  /** One of several servers may ignore a request, as a follower or another shard does, unless it serves the same later. */
  *#findForgotten(unanswered: readonly HistoryEvent[]): Waiting<Stall | null> {
    const asked: HistoryEvent[] = [];
    for (const invocation of unanswered) {
      const { node = '' } = invocation;
      if (asked.some((other) => other.node === node && isSameTarget(other, invocation))) continue;
      asked.push(invocation);
      if (!this.#mayIgnoreRequests || (yield* this.#servesAgain(node, invocation)))
        return this.#blame(invocation);
    }
    return null;
  }

  get #mayIgnoreRequests(): boolean {
    return this.#cluster.servers.length > 1 && this.#cluster.workload.needs !== 'one';
  }

  *#servesAgain(node: string, invocation: HistoryEvent): Waiting<boolean> {
    const isServed = ({ invocation: other, completion }: RecordedOperation) =>
      other.index > invocation.index &&
      completion?.node === node &&
      hasDefiniteResult(completion) &&
      isSameTarget(other, invocation);
    if (operations(this.#cluster.history(), false).some(isServed)) return true;
    const client = this.#cluster.reserveClient();
    const probe = this.#listProbes(client).find(({ operation }) => isSameTarget(operation, invocation));
    if (probe === undefined) return false;
    const { outcome } = yield* this.#attempt(client, probe, node);
    return outcome !== null && hasDefiniteResult(outcome);
  }

  /**
   * Makes the calls of the workload's scenario, and repeats it while a node omits the reply to the same kind of call.
   * @param mustServe false if a call that no node serves only ends it. A model from a paper may take only a few requests
   */
  *playScenario(mustServe = true): Waiting<Stall | null> {
    const cluster = this.#cluster;
    const client = cluster.reserveClient();
    let suspects: Omission[] = [];
    for (let round = 0; round < OMISSIONS; round += 1) {
      const omissions: Omission[] = [];
      for (const step of cluster.clients.scenario?.(client) ?? []) {
        const result = yield* this.#playStep(client, step, mustServe);
        if (result === 'blocked' || cluster.isOver()) return null;
        if (result === 'done') continue;
        if ('problem' in result) return result;
        omissions.push(result);
      }
      suspects = omissions.filter(
        (one) =>
          !cluster.hasLateReply(one.client) &&
          cluster.findChart?.(one.client)?.isPlain !== false &&
          (round === 0 || suspects.some(({ kind }) => kind === one.kind)),
      );
      if (suspects.length === 0) return null;
    }
    const { node, kind } = suspects[0]!;
    return {
      nodes: [node],
      problem: `did not reply to a ${kind} in ${OMISSIONS} attempts without faults, although it served the requests before and after each`,
    };
  }

  /** Asks the node that has served last, twice if it is silent, and then the others. That node may refuse the call. */
  *#playStep(
    client: number,
    step: ScenarioStep,
    mustServe: boolean,
  ): Waiting<'done' | 'blocked' | Omission | Stall> {
    const cluster = this.#cluster;
    const { servers } = cluster;
    let unsent = step();
    const first = this.#lastNode + (unsent?.changesNode ? 1 : 0);
    const [usual = '', ...others] = [...servers.slice(first), ...servers.slice(0, first)];
    const deadlineMs = cluster.nowMs() + cluster.limitMs;
    for (;;) {
      let unanswered: Probe | null = null;
      for (const [turn, node] of [usual, usual, ...others].entries()) {
        if (turn === 1 && unanswered === null) continue;
        const probe: Probe | null = unsent ?? step();
        unsent = null;
        if (probe === null || cluster.isOver()) return 'done';
        const { name, outcome, failure } = yield* this.#attempt(client, probe, node);
        if (failure !== null || outcome === null) return failure ?? 'blocked';
        if (hasDefiniteResult(outcome)) {
          this.#lastNode = servers.indexOf(node);
          const isOmitted =
            turn === 1 && (!this.#mayIgnoreRequests || isSameTarget(unanswered!.operation, probe.operation));
          return isOmitted ? { client: name, node, kind: describeKind(probe) } : 'done';
        }
        const chart = cluster.findChart?.(name);
        const isSilent = chart ? chart.isPlain && chart.hasTimedOut : outcome.error === 'no reply';
        if (turn > 0 || !isSilent) continue;
        if (cluster.hasLateReply(name) || this.#mustWait([{ client: name, node, request: probe.request }]))
          return 'blocked';
        unanswered = probe;
      }
      if (unanswered === null) return 'done';
      if (!mustServe) return 'blocked';
      if (cluster.nowMs() >= deadlineMs)
        return {
          nodes: servers,
          problem: `served no ${describeKind(unanswered)} ${describePeriod(cluster)}`,
        };
    }
  }

  /** Asks the servers in turn until one has served each kind. The others may refuse or ignore it, as followers do. */
  *#serveEachKind(): Waiting<Stall | null> {
    const cluster = this.#cluster;
    const { servers } = cluster;
    for (let probe = this.#chooseProbe(); probe !== null && !cluster.isOver(); probe = this.#chooseProbe()) {
      const kind = kindOf(probe);
      const failures = this.#failures.get(kind) ?? {
        firstNode: this.#lastNode,
        deadlineMs: cluster.nowMs() + cluster.limitMs,
        count: 0,
        lastCount: null,
      };
      const position = (failures.firstNode + failures.count) % servers.length;
      const timed = failures.lastCount === null ? probe : { ...probe, timeoutMs: cluster.limitMs };
      const { name, outcome, failure } = yield* this.#attempt(this.#client!, timed, servers[position]!);
      if (failure !== null) return failure;
      if (outcome !== null && hasDefiniteResult(outcome)) {
        if (!this.#served.has(kind)) this.#blocked.clear();
        this.#served.add(kind);
        this.#failures.delete(kind);
        this.#lastNode = position;
        continue;
      }
      this.#hasMissedReply ||= failures.count === 0 && this.#served.size > 0 && outcome?.error === 'no reply';
      failures.count += 1;
      this.#failures.set(kind, failures);
      if (!this.#served.has(kind)) this.#detours = 0;
      const isRoundOver = failures.count % servers.length === 0;
      const call = { client: name, node: servers[position]!, request: probe.request };
      const isLate = failures.count >= servers.length && cluster.nowMs() >= failures.deadlineMs;
      // Looking for an excuse is a search through the history, so the rounds in between go without.
      const mayBeExcused = failures.count === servers.length || isLate;
      const excuse = outcome === null || (mayBeExcused && this.#mustWait([...cluster.listOpen(), call]));
      // In a protocol's own workload, an operation may outlast the timeout, as a write that waits for a lease does.
      if (isLate && cluster.workload.mustWait !== undefined && cluster.hasLateReply(name))
        failures.lastCount ??= failures.count + servers.length;
      if (excuse) {
        this.#blocked.set(kind, excuse);
        this.#failures.delete(kind);
        this.#client = null;
      } else if (isLate && failures.count >= (failures.lastCount ?? 0))
        return { nodes: servers, problem: `served no ${describeKind(probe)} ${describePeriod(cluster)}` };
      else if (isRoundOver) yield pauseAfter(failures.count / servers.length);
    }
    return null;
  }

  /** Asks each server until it has responded to each kind. A refusal will do. */
  *#hearEachNode(): Waiting<Stall | null> {
    const cluster = this.#cluster;
    if (!cluster.asksEveryNode && cluster.workload.needs !== 'one') return null;
    for (const node of cluster.servers) {
      const client = cluster.reserveClient();
      for (const kind of new Set(this.#listProbes(client).map(kindOf))) {
        const deadlineMs = cluster.nowMs() + cluster.limitMs;
        for (let attempts = 1; !cluster.isOver(); attempts += 1) {
          // A write needs a new value for each attempt.
          const probe = this.#listProbes(client).find((one) => kindOf(one) === kind)!;
          const { outcome, failure } = yield* this.#attempt(client, probe, node);
          if (failure !== null || outcome === null) return failure;
          if (outcome.error !== 'no reply') break;
          if (cluster.nowMs() >= deadlineMs)
            return {
              nodes: [node],
              problem: `replied to no ${describeKind(probe)} ${describePeriod(cluster)}`,
            };
          yield pauseAfter(attempts);
        }
      }
    }
    return null;
  }

  /** Makes one call. Its outcome is null if a client chart keeps it open. */
  *#attempt(client: number, { operation, request, timeoutMs }: Probe, node: string) {
    const { name, outcome } = this.#cluster.begin(client, { node, operation, request, timeoutMs });
    const hasEnded = () => outcome() !== null || this.#cluster.isOver();
    const isOfChart = () => this.#cluster.listOpen().some((one) => one.client === name);
    while (!hasEnded() && !isOfChart()) yield { ms: PATIENCE_MS, isDone: hasEnded } satisfies Wait;
    // The call may have released an operation that had to wait. A further probe could block that one again.
    const failure: Stall | null = yield* this.awaitOperations();
    return { name, outcome: outcome(), failure };
  }

  /**
   * Chooses the next request and its client. A client sends only what its own replies allow, so a kind may need an
   * earlier client, or other operations before it.
   */
  #chooseProbe(): Probe | null {
    const isDue = (probe: Probe) => !this.#served.has(kindOf(probe)) && !this.#blocked.has(kindOf(probe));
    this.#unusedClient ??= this.#cluster.reserveClient();
    const own = [...(this.#client === null ? [] : [this.#client]), this.#unusedClient];
    const choose = (clients: readonly number[], isWanted: (probe: Probe, index: number) => boolean) => {
      for (const client of clients) {
        const probe = this.#listProbes(client).find(isWanted);
        if (probe === undefined) continue;
        this.#client = client;
        if (client === this.#unusedClient) this.#unusedClient = null;
        return probe;
      }
      return null;
    };
    const due = choose(own, isDue);
    if (due !== null || this.#listMissingKinds().length === 0) return due;
    const ofEarlier = choose(this.#cluster.listIdle(), isDue);
    if (ofEarlier !== null || this.#detours >= MAX_DETOURS) return ofEarlier;
    this.#detours += 1;
    const isOpen = (probe: Probe) => !this.#blocked.has(kindOf(probe));
    const turn = this.#detours % Math.max(1, this.#listProbes(own[0]!).length);
    return choose(own, (probe, index) => index >= turn && isOpen(probe)) ?? choose(own, isOpen);
  }

  #listProbes(client: number): readonly Probe[] {
    const { clients, extraProbes } = this.#cluster;
    return [...extraProbes, ...(clients.listProbes?.(client) ?? [clients.next(client)])];
  }

  /** The kinds of a model's operations that clients have sent before, and that no probe has had yet. */
  #listMissingKinds(): string[] {
    const cluster = this.#cluster;
    if (cluster.workload.mustWait === undefined) return [];
    const kinds = new Set(cluster.history().flatMap(({ type, f }) => (type === 'invoke' ? f : [])));
    return [...kinds].filter((kind) => !this.#served.has(kind) && !this.#blocked.has(kind));
  }

  /**
   * Whether all these calls block after one linearization of the history. None of them has taken effect in it, or else
   * two calls could excuse each other. Nor has a request that was ignored although no fault disturbed it.
   */
  #mustWait(calls: readonly OpenCall[]): boolean | Doubt {
    const cluster = this.#cluster;
    if (cluster.workload.mustWait === undefined) return false;
    const charts = cluster.listOpen().map(({ client }) => client);
    const mustWait = cluster.workload.mustWait(calls, cluster.history(), ({ invocation, completion }) => {
      if (completion === undefined && charts.includes(invocation.client!)) return false;
      const isUnanswered = completion === undefined || completion.error === 'no reply';
      return !(
        isUnanswered &&
        cluster.isUndisturbed(invocation) &&
        !cluster.hasLateReply(invocation.client!)
      );
    });
    this.hasExcused ||= mustWait !== false;
    return mustWait;
  }
}

/** Only a protocol's own workload records all fields of a request. */
function toCall({ client, node, f, value }: HistoryEvent): OpenCall {
  return { client: client!, node: node!, request: { ...(value as object), type: f } };
}

function kindOf({ request, variant }: Probe): string {
  return variant === undefined ? request.type : `${request.type} ${variant}`;
}

function describeKind({ request, variant }: Probe): string {
  return variant === undefined ? `"${request.type}"` : `"${request.type}" ${variant}`;
}

function pauseAfter(rounds: number): Wait {
  return { ms: Math.min(PAUSE_MS.first * 2 ** (rounds - 1), PAUSE_MS.most) };
}
