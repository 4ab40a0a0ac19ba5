import type { AnyEventObject } from 'xstate';
import { hasTransitionFor, type ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { Prng } from '../../core/util/prng.ts';
import { pendingOf } from '../paths/pending.ts';
import { toJson } from '../paths/protocol-model.ts';
import { attempt } from '../paths/timed-visit.ts';
import { withoutIds } from '../workloads/requests.ts';
import { createServices, type Service } from '../workloads/services.ts';
import type { Reply } from '../workloads/workload.ts';
import type { Client, ClusterClients } from './cluster-clients.ts';
import { type ModelStep, type Subject, TestPath } from './test-path.ts';

/**
 * Short random runs of a whole cluster, in which each node and each client chart takes a path. They reach the states that
 * need many messages in a right order, which the search of a single node does not. The simulator cannot supply these
 * paths, because a path must have the clock and the random numbers that a test gives the implementation.
 */

export type Cluster = {
  readonly network: ProtocolDefinition['network'];
  readonly nodes: readonly string[];
  /** The nodes that a run may restart. */
  readonly restartable: readonly string[];
  readonly clients: ClusterClients;
  /** Null for a client without a chart. */
  subjectOf(name: string): Subject | null;
};

/** The paths by their nodes or clients, and what the runs could not do, as entries of `uncovered`. */
type ClusterPaths = { readonly paths: Map<string, TestPath[]>; readonly leftOut: Set<string> };

/** The lengths of runs, and their shares of all steps. Some protocols end soon, and others need long to get going. */
const RUNS = [
  { length: 25, share: 1 / 6 },
  { length: 100, share: 1 / 3 },
  { length: 300, share: 1 / 2 },
];
const MAX_SEED = 1_000_000;
const CLIENT_TIMEOUT_MS = 1000;
/** The `msg_id`s of `rpc` calls start here, above those that a chart assigns itself. */
const FIRST_CALL_ID = 1_000_000;
/** A run ends after so many turns for each of its steps, because a turn may take no step. */
const MAX_TURNS_PER_STEP = 5;

/** @param maxSteps of all nodes and client charts together */
export function runCluster(cluster: Cluster, maxSteps: number): ClusterPaths {
  const found: ClusterPaths = { paths: new Map(), leftOut: new Set() };
  const prng = new Prng(1);
  for (const { length, share } of RUNS)
    for (let left = Math.floor(maxSteps * share); left > 0;) {
      const run = new ClusterRun(cluster, prng.fork(), Math.min(length, left), found.leftOut);
      const obstacle = attempt(() => run.play());
      if (obstacle)
        found.leftOut.add(
          `a run of the cluster beyond a step that the protocol cannot take: ${obstacle.message}`,
        );
      for (const [name, { path }] of run.members)
        if (path.length > 0) found.paths.getOrInsert(name, []).push(path);
      left -= Math.max(run.steps, Math.ceil(length / 4));
    }
  return found;
}

type Message = { readonly src: string; readonly dest: string; readonly body: AnyEventObject };

/** A node or a client chart. It takes the wait for `owedMs` only before its next step, or when a timer is due. */
type Member = { path: TestPath; owedMs: number };

/** A client, and its open request. A chart has its own timeouts. */
type Caller = {
  readonly name: string;
  readonly client: Client;
  msgId: number;
  open: { endMs: number } | null;
  reply: Reply;
};

class ClusterRun {
  readonly members = new Map<string, Member>();
  steps = 0;
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  readonly #maxSteps: number;
  readonly #leftOut: Set<string>;
  /** The probabilities of this run. Each run has other ones (Groce et al., "Swarm Testing", 2012). */
  readonly #odds: {
    readonly [name in 'loss' | 'copy' | 'overtaking' | 'restart' | 'isolation' | 'request' | 'delay']: number;
  };
  readonly #services: ReadonlyMap<string, Service>;
  readonly #callers = new Map<string, Caller>();
  readonly #inFlight: Message[] = [];
  /** The calls of `rpc` by their `msg_id`; null for that of a child machine. */
  readonly #calls = new Map<number, { readonly actor: string; readonly call: number } | null>();
  /** The latest partition. It is long enough for the others to replace the node. */
  #isolation = { node: '', endStep: 0 };
  #nowMs = 0;

  constructor(cluster: Cluster, prng: Prng, maxSteps: number, leftOut: Set<string>) {
    [this.#cluster, this.#prng, this.#maxSteps, this.#leftOut] = [cluster, prng, maxSteps, leftOut];
    const { lossy, duplicating, synchronous } = cluster.network;
    const draw = (isAllowed: boolean, odds: readonly number[]) => (isAllowed ? prng.pick(odds) : 0);
    this.#odds = {
      loss: draw(lossy, [0, 0.03, 0.2]),
      copy: draw(duplicating, [0, 0.05, 0.2]),
      overtaking: draw(true, [0.1, 0.5]),
      restart: draw(cluster.restartable.length > 0, [0.005, 0.02, 0.06]),
      isolation: draw(lossy, [0, 0.01, 0.03]),
      request: draw(true, [0.05, 0.15, 0.3]),
      delay: draw(!synchronous, [0.02, 0.1, 0.3]),
    };
    this.#services = createServices(prng);
  }

  /** @throws ImpossibleStep if the protocol throws */
  play(): void {
    const [{ nodes, restartable, clients }, prng, odds] = [this.#cluster, this.#prng, this.#odds];
    for (const [index, client] of clients.create(prng).entries()) {
      const name = `c${index + 1}`;
      this.#callers.set(name, { name, client, msgId: 0, open: null, reply: 'no reply' });
    }
    for (const name of [...nodes, ...this.#callers.keys()]) this.#start(name);
    for (let turn = 0; turn < MAX_TURNS_PER_STEP * this.#maxSteps && this.steps < this.#maxSteps; turn += 1) {
      const idle = [...this.#callers.values()].filter(({ open }) => open === null);
      if (this.steps >= this.#isolation.endStep && prng.chance(odds.isolation))
        this.#isolation = {
          node: prng.pick(nodes),
          endStep: this.steps + prng.between(0.1, 0.5) * this.#maxSteps,
        };
      if (prng.chance(odds.restart)) this.#restart(prng.pick(restartable));
      else if (idle.length > 0 && prng.chance(this.#inFlight.length > 0 ? odds.request : 2 * odds.request))
        this.#request(prng.pick(idle));
      else if (this.#inFlight.length > 0 && !prng.chance(odds.delay)) this.#deliverNext();
      else this.#passTime();
    }
  }

  #start(name: string): void {
    const subject = this.#cluster.subjectOf(name);
    if (subject === null) return;
    this.members.set(name, { path: TestPath.start(subject, 0), owedMs: 0 });
    this.#sendFrom(name);
    this.#setUp(name);
  }

  #restart(name: string): void {
    this.#take(name, { kind: 'restart' });
    this.#setUp(name);
  }

  #setUp(name: string): void {
    const { nodes, clients } = this.#cluster;
    const request = nodes.includes(name) ? clients.workload.setup?.(nodes) : undefined;
    if (request) this.#receive({ src: 'c0', dest: name, body: { ...request, msg_id: 1 } });
  }

  #request(caller: Caller): void {
    const { name, client, reply } = caller;
    const { done, value } = client.next(reply);
    if (done) return void this.#callers.delete(name);
    const { node, request } = value;
    const chart = this.members.get(name);
    const { timeoutMs = CLIENT_TIMEOUT_MS } = this.#cluster.clients.workload;
    caller.open = { endMs: chart ? Number.POSITIVE_INFINITY : this.#nowMs + timeoutMs };
    caller.msgId += 1;
    if (!chart)
      return void this.#inFlight.push({ src: name, dest: node, body: { ...request, msg_id: caller.msgId } });
    const event = { type: 'operation', request: toJson(request), node };
    if (chart.path.allows(event)) this.#take(name, { kind: 'event', event });
    else this.#complete(name, 'no reply');
  }

  #complete(name: string, reply: Reply): void {
    const caller = this.#callers.get(name);
    if (caller?.open) Object.assign(caller, { open: null, reply });
  }

  #deliverNext(): void {
    const [prng, inFlight, odds] = [this.#prng, this.#inFlight, this.#odds];
    const drawn = inFlight[prng.chance(odds.overtaking) ? prng.below(inFlight.length) : 0]!;
    const { src, dest } = drawn;
    const isOnLink = (one: Message) =>
      this.#cluster.network.ordered ? one.src === src && one.dest === dest : one === drawn;
    const message = inFlight.splice(inFlight.findIndex(isOnLink), 1)[0]!;
    // As in `sim`, faults leave out the services, and the clients without a chart.
    if (this.members.has(src) && this.members.has(dest) && src !== dest) {
      const { node, endStep } = this.#isolation;
      if (([src, dest].includes(node) && this.steps < endStep) || prng.chance(odds.loss)) return;
      if (prng.chance(odds.copy)) inFlight.push(message);
    }
    this.#receive(message);
  }

  #receive({ src, dest, body }: Message): void {
    const service = this.#services.get(dest);
    const { path } = this.members.get(dest) ?? {};
    if (service !== undefined)
      this.#inFlight.push({
        src: dest,
        dest: src,
        body: { ...service(src, body), in_reply_to: body.msg_id },
      });
    else if (path === undefined) {
      if (body.in_reply_to === this.#callers.get(dest)?.msgId) this.#complete(dest, body);
    } else if (this.#calls.has(body.in_reply_to)) this.#endCall(dest, body);
    else {
      const event = { ...toJson(body), src };
      if (hasTransitionFor(path.subject.model.machine, event.type) && path.allows(event))
        this.#take(dest, { kind: 'event', event });
    }
  }

  #endCall(name: string, reply: AnyEventObject): void {
    const ending = this.#calls.get(reply.in_reply_to)!;
    if (ending === null) return void this.#leftOut.add('the replies to the rpc calls of child machines');
    const isOpen = this.members
      .get(name)!
      .path.calls.some(
        ({ actor, call, isLate }) => actor === ending.actor && call === ending.call && !isLate,
      );
    const body = toJson(reply);
    if (!isOpen) return;
    this.#take(
      name,
      body.type === 'error'
        ? { kind: 'failure', ...ending, error: body }
        : { kind: 'result', ...ending, output: body },
    );
  }

  /** Lets time pass, at most until the next timer. A clock that stands still now and then keeps equal timeouts apart. */
  #passTime(): void {
    const leftMsOf = ({ path: { timed }, owedMs }: Member) =>
      Math.min(...timed.dueMs.values()) - timed.nowMs - owedMs;
    const deadlinesMs = [...this.#callers.values()].flatMap(({ open }) =>
      open ? [open.endMs - this.#nowMs] : [],
    );
    const nextMs = Math.min(...this.members.values().map(leftMsOf), ...deadlinesMs);
    const fullMs = Number.isFinite(nextMs) ? nextMs : CLIENT_TIMEOUT_MS;
    const waitMs = this.#prng.chance(0.2) ? 1 + this.#prng.below(fullMs) : fullMs;
    this.#nowMs += waitMs;
    for (const [name, member] of this.members) {
      if (this.#cluster.network.synchronous || this.#prng.chance(0.8)) member.owedMs += waitMs;
      if (leftMsOf(member) <= 0) this.#catchUp(name);
    }
    for (const { name, open } of this.#callers.values())
      if (open !== null && open.endMs <= this.#nowMs) this.#complete(name, 'no reply');
  }

  #catchUp(name: string): void {
    const member = this.members.get(name)!;
    const waitMs = member.owedMs;
    member.owedMs = 0;
    if (waitMs > 0) this.#take(name, { kind: 'wait', waitMs });
  }

  #take(name: string, step: ModelStep): void {
    this.#catchUp(name);
    if (this.steps >= this.#maxSteps) return;
    const member = this.members.get(name)!;
    const usual = member.path.take(step);
    // Otherwise a random choice would go the same way at each node and each time.
    const hasDrawn = usual.visits.some(({ state }) => pendingOf(state).last.draws.length > 0);
    member.path = hasDrawn ? member.path.take({ ...step, seed: 1 + this.#prng.below(MAX_SEED) }) : usual;
    this.steps += 1;
    this.#sendFrom(name);
  }

  /** Sends the messages of a member's last step. */
  #sendFrom(src: string): void {
    const { visits, calls } = this.members.get(src)!.path;
    for (const { event, id } of visits.flatMap(({ state }) => pendingOf(state).last.emitted)) {
      const { type, dest, body } = event;
      if (type === 'actorum.complete') {
        const { src: _sender, ...reply } = toJson(body);
        this.#complete(src, withoutIds(reply));
      }
      if (type === 'send') this.#inFlight.push({ src, dest, body: toJson(body) });
      if (type !== 'actorum.call') continue;
      const own = calls.findLast(({ child }) => child.id === id);
      const msgId = FIRST_CALL_ID + this.#calls.size;
      this.#calls.set(msgId, own ? { actor: own.actor, call: own.call } : null);
      this.#inFlight.push({ src, dest, body: { ...toJson(body), msg_id: msgId } });
    }
  }
}
