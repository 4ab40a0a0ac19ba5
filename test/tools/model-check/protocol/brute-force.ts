import { type ClientCall, listClients } from '../../../../src/core/maelstrom/protocol/definition.ts';
import { type Cause, NodeActor } from '../../../../src/core/maelstrom/protocol/node-actor.ts';
import { roleOf } from '../../../../src/core/maelstrom/protocol/roles.ts';
import { type generateProtocol, viewOf, viewOfHistory } from './random-protocol.ts';

/**
 * A search without any reduction, which shares no code with the model checker. Each new state of a node comes from a new
 * actor, time passes in single milliseconds, an ordered link loses its messages one by one, and a crash loses those of
 * its node at once. A client chart is one more item of `nodes`, which never crashes and which no view shows.
 */

type History = readonly { readonly cause: Cause; readonly coins: number }[];
type Packet = { readonly src: string; readonly dest: string; readonly body: string };
type Timers = readonly (readonly [name: string, remainingMs: number, isWithinBound: boolean])[];

type Node = { chart: Chart; timers: Timers; timeoutsLeft: number; isDown: boolean };
type State = {
  nodes: Node[];
  packets: Packet[];
  crashesLeft: number;
  lossesLeft: number;
  timestamp: number;
  isInExtraTime: boolean;
  history: readonly ClientCall[];
};

/**
 * @returns the views of the nodes in all reachable states, and on a network with perfect links those without a message
 * in flight, and whether two replies can show the same x; null if there are more than `maxStates`
 */
export function listReachableViews(generated: ReturnType<typeof generateProtocol>, maxStates: number) {
  const system = new System(generated);
  const states = new Map<string, State>();
  const add = (state: State) => {
    const normal = system.normalize(state);
    const { nodes, packets, history, ...counters } = normal;
    const parts = nodes.map(({ chart, timers, timeoutsLeft, isDown }) => [
      chart.key,
      timers,
      timeoutsLeft,
      isDown,
    ]);
    const key = [...parts, packets.map(textOf), viewOfHistory(history), Object.values(counters)].join(';');
    if (!states.has(key)) states.set(key, normal);
  };
  system.start().forEach(add);
  let repeatsValue = false;
  const views = new Set<string>();
  const quietViews = new Set<string>();
  for (const state of states.values()) {
    if (states.size > maxStates) return null;
    const view = state.nodes
      .slice(0, generated.nodes.length)
      .map(({ chart, isDown }) => chart.view + isDown)
      .join(' ');
    views.add(generated.extras.history ? `${view}|${viewOfHistory(state.history)}` : view);
    const values = state.history.flatMap(({ reply }) => reply?.id?.x ?? []);
    repeatsValue ||= new Set(values).size < values.length;
    if (!system.isWithin(state)) continue;
    if (system.isQuiet(state)) quietViews.add(view);
    system.listSuccessors(state).forEach(add);
  }
  return { views, repeatsValue, quietViews: system.hasPerfectLinks ? quietViews : null };
}

function textOf({ src, dest, body }: Packet): string {
  return src + dest + body;
}

class System {
  readonly hasPerfectLinks: boolean;
  readonly #definition: Definition;
  readonly #nodeNames: readonly string[];
  /** The nodes, and then the client charts. */
  readonly #names: readonly string[];
  readonly #bounds: ReturnType<typeof generateProtocol>['bounds'];
  readonly #network: Definition['network'];
  readonly #react: ReturnType<typeof createStepper>;

  constructor({ definition, nodes, bounds }: ReturnType<typeof generateProtocol>) {
    this.#definition = definition;
    this.#nodeNames = nodes;
    this.#names = [...nodes, ...(definition.client ? definition.requests.map((_, i) => `c${i + 1}`) : [])];
    this.#bounds = bounds;
    this.#network = { ...definition.network, lossy: definition.network.lossy && bounds.losses === undefined };
    this.#react = createStepper(definition);
    this.hasPerfectLinks = !this.#network.lossy && !this.#network.duplicating;
  }

  start(): State[] {
    const { crashes, timeouts, losses = 0 } = this.#bounds;
    const packets = this.#definition.requests
      .flatMap((_, i) => this.#nextRequest(`c${i + 1}`, []))
      .filter((packet) => this.#isRequest(packet));
    const counters = { crashesLeft: crashes, lossesLeft: losses, timestamp: 0, isInExtraTime: false };
    let states: State[] = [{ nodes: [], packets, history: [], ...counters }];
    for (const [index, id] of this.#names.entries()) {
      const cause: Cause = {
        type: 'start',
        input: { id, nodes: this.#nodeNames, stored: {} },
        lastCallId: 0,
      };
      const node = { timers: [], timeoutsLeft: timeouts, isDown: false };
      states = states.flatMap((state) => this.#take(state, index, cause, node));
    }
    return states;
  }

  #nextRequest(client: string, history: State['history']): Packet[] {
    const replies = history.flatMap((call) => (call.client === client ? call.reply! : []));
    if (replies.some((reply) => reply === null || reply.type === 'error')) return [];
    const next = listClients(this.#definition)[Number(client.slice(1)) - 1]?.[replies.length];
    if (next === undefined) return [];
    const [dest, request] = next;
    const body = typeof request === 'function' ? request(...replies) : request;
    return [{ src: client, dest, body: JSON.stringify({ ...body, msg_id: replies.length + 1 }) }];
  }

  /** Whether this is the request of a default client. */
  #isRequest({ src }: Pick<Packet, 'src'>): boolean {
    return src.startsWith('c') && !this.#names.includes(src);
  }

  #beginOperation(state: State, index: number): State[] {
    if (index < this.#nodeNames.length) return [];
    return this.#nextRequest(this.#names[index]!, state.history).flatMap(({ dest, body }) => {
      const { msg_id: _, ...request } = JSON.parse(body);
      return this.#take(state, index, { type: 'operation', node: dest, request });
    });
  }

  /** Records the operation that a client chart begins, and its completion. */
  #recordOperation(state: State, client: string, cause: Cause, { step: { completion } }: Chart): State {
    let { history } = state;
    const now = () => history.length + history.filter(({ reply }) => reply !== null).length;
    if (cause.type === 'operation') {
      const { node, request } = cause;
      history = [
        ...history,
        { client, node, request, reply: null, start: now(), end: Number.POSITIVE_INFINITY },
      ];
    }
    const close = (call: ClientCall) =>
      call.client === client && call.reply === null ? { ...call, reply: completion, end: now() } : call;
    return { ...state, history: completion === null ? history : history.map(close) };
  }

  /** Records a request that arrives. The charts reply at once or never, and the client then sends its next request. */
  #recordCall(state: State, node: string, cause: Cause, { step }: Chart): State {
    if (cause.type !== 'message' || !this.#isRequest(cause)) return state;
    const { src: client, body: request } = cause;
    const reply = step.sent.find(({ dest }) => dest === client)?.body ?? null;
    const start = 2 * state.history.length;
    const history = [
      ...state.history,
      { client, node, request, reply, start, end: reply ? start + 1 : Number.POSITIVE_INFINITY },
    ];
    return {
      ...state,
      history,
      packets: [...state.packets, ...(reply ? this.#nextRequest(client, history) : [])],
    };
  }

  /** Sorts the messages as far as their order does not matter. */
  normalize(state: State): State {
    const rankOf = (one: Packet) => (this.#isOrdered(one) ? one.src + one.dest : textOf(one));
    const packets = state.packets.toSorted(
      (a, b) => Number(rankOf(a) > rankOf(b)) - Number(rankOf(a) < rankOf(b)),
    );
    if (!this.#network.duplicating) return { ...state, packets };
    return { ...state, packets: [...new Map(packets.map((one) => [textOf(one), one])).values()] };
  }

  isWithin({ nodes }: State): boolean {
    const snapshots = Object.fromEntries(this.#nodeNames.map((name, i) => [name, nodes[i]!.chart.snapshot]));
    const down = this.#names.filter((_, i) => nodes[i]?.isDown);
    return this.#definition.within?.(snapshots, { down }) ?? true;
  }

  /** Whether no message can arrive any more, and no node is about to restart. */
  isQuiet({ nodes, packets }: State): boolean {
    const down = this.#names.filter((_, i) => nodes[i]?.isDown);
    if (down.some((name) => this.#failuresOf(name) === 'crash-recovery')) return false;
    return packets.every((packet) => this.#isRequest(packet) || down.includes(packet.dest));
  }

  listSuccessors(state: State): State[] {
    return [
      ...state.packets.flatMap((packet) => this.#deliverOrLose(state, packet)),
      ...state.nodes.flatMap((node, i) => [
        ...this.#beginOperation(state, i),
        ...this.#fireTimer(state, node, i),
        ...this.#crashOrRestart(state, node, i),
      ]),
      ...this.#advanceTime(state),
    ];
  }

  #take(state: State, index: number, cause: Cause, changes: Partial<Node> = {}): State[] {
    const node = { ...state.nodes[index], ...changes } as Node;
    return this.#react(cause.type === 'start' ? null : node.chart, cause).map((chart) => {
      const hasTimeoutsLeft = this.#network.synchronous && node.timeoutsLeft > 0;
      const started: Timers = [...chart.step.timers].flatMap(([name, ms]) =>
        ms === null ? [] : [[name, ms, hasTimeoutsLeft && !state.isInExtraTime]],
      );
      const kept: Timers = node.timers
        .filter(([name]) => !chart.step.timers.has(name))
        .map(([name, ms, isWithinBound]) => [name, ms, isWithinBound && hasTimeoutsLeft]);
      const timers = [...kept, ...started].sort((a, b) => a[1] - b[1]);
      const src = this.#names[index]!;
      const sent = chart.step.sent
        .filter(({ dest }) => !dest.startsWith('c') || this.#names.includes(dest))
        .map(({ dest, body }) => ({ src, dest, body: JSON.stringify(body) }));
      const nodes = state.nodes.toSpliced(index, 1, { ...node, chart, timers });
      const after = { ...state, nodes, packets: [...state.packets, ...sent] };
      return index < this.#nodeNames.length
        ? this.#recordCall(after, src, cause, chart)
        : this.#recordOperation(after, src, cause, chart);
    });
  }

  #deliverOrLose(state: State, packet: Packet): State[] {
    const { src, dest } = packet;
    const { lossy, duplicating, synchronous } = this.#network;
    const body = JSON.parse(packet.body);
    const without = { ...state, packets: state.packets.filter((one) => one !== packet) };
    if (dest === 'lin-tso') {
      const reply = JSON.stringify({ type: 'ts_ok', ts: state.timestamp, in_reply_to: body.msg_id });
      const packets = [...without.packets, { src: dest, dest: src, body: reply }];
      return [{ ...state, timestamp: state.timestamp + 1, packets }];
    }
    const isPeer = this.#isPeer(packet);
    const lost = isPeer && state.lossesLeft > 0 ? [{ ...without, lossesLeft: state.lossesLeft - 1 }] : [];
    const isFirst = state.packets.find((one) => one.src === src && one.dest === dest) === packet;
    if (this.#isOrdered(packet) && !isFirst) return lost;
    const index = this.#names.indexOf(dest);
    if (state.nodes[index]?.isDown) return synchronous && !this.#isRequest(packet) ? [without] : lost;
    const delivered = this.#take(duplicating && isPeer ? state : without, index, {
      type: 'message',
      src,
      body,
    });
    const mayVanish = lossy && isPeer && (synchronous || this.#isOrdered(packet));
    return [...delivered, ...lost, ...(mayVanish ? [without] : [])];
  }

  #fireTimer(state: State, { timers: [first], timeoutsLeft }: Node, index: number): State[] {
    if (first === undefined || first[1] > 0) return [];
    const isInExtraTime = timeoutsLeft === 0;
    // A node without timeouts goes on only if the clock would otherwise stop before the timers that others await.
    const withinBound = state.nodes.flatMap(({ timers }) =>
      timers.filter(([, , isWithinBound]) => isWithinBound),
    );
    if (isInExtraTime && (withinBound.length === 0 || withinBound.some(([, ms]) => ms === 0))) return [];
    const changes = { timeoutsLeft: Math.max(0, timeoutsLeft - 1) };
    return this.#take({ ...state, isInExtraTime }, index, { type: 'timer', name: first[0] }, changes);
  }

  /** A millisecond passes at any one node. On a synchronous network it passes at all, and only if nothing else is due. */
  #advanceTime(state: State): State[] {
    const tick = (node: Node): Node => ({
      ...node,
      timers: node.timers.map(([name, ms, isWithinBound]) => [name, Math.max(0, ms - 1), isWithinBound]),
    });
    if (!this.#network.synchronous) {
      return state.nodes.flatMap((node, index) =>
        node.timers.length > 0 && node.timeoutsLeft > 0
          ? { ...state, nodes: state.nodes.with(index, tick(node)) }
          : [],
      );
    }
    const isDue = state.nodes.some(({ timers }) => timers[0]?.[1] === 0);
    return isDue || !state.packets.every((packet) => this.#isRequest(packet))
      ? []
      : [{ ...state, nodes: state.nodes.map(tick) }];
  }

  #crashOrRestart(state: State, node: Node, index: number): State[] {
    const id = this.#names[index]!;
    const recovers = this.#failuresOf(id) === 'crash-recovery';
    if (node.isDown) {
      const input = { id, nodes: this.#nodeNames, stored: node.chart.stored };
      return recovers
        ? this.#take(state, index, { type: 'start', input, lastCallId: 10 }, { isDown: false })
        : [];
    }
    if (state.crashesLeft === 0 || this.#failuresOf(id) === 'none') return [];
    const nodes = state.nodes.with(index, { ...node, timers: [], isDown: true });
    const crashesLeft = state.crashesLeft - 1;
    return this.#listSurvivors(state.packets, id).map((packets) => ({
      ...state,
      nodes,
      packets,
      crashesLeft,
    }));
  }

  /** A crash may lose any messages of its node; on an ordered link, only the last ones. */
  #listSurvivors(packets: Packet[], sender: string): Packet[][] {
    let survivors = [packets];
    if (!this.hasPerfectLinks) return survivors;
    for (const [position, lost] of packets.entries()) {
      if (lost.src !== sender || !this.#isPeer(lost)) continue;
      const isBehind = (one: Packet) =>
        this.#isOrdered(lost) &&
        one.src === sender &&
        one.dest === lost.dest &&
        packets.indexOf(one) > position;
      survivors = survivors.flatMap((kept) => [kept, kept.filter((one) => one !== lost && !isBehind(one))]);
    }
    return survivors;
  }

  #failuresOf(name: string) {
    return this.#nodeNames.includes(name)
      ? roleOf(this.#definition.roles, this.#nodeNames, name).failures
      : 'none';
  }

  #isPeer({ src, dest }: Packet): boolean {
    return this.#names.includes(src) && this.#names.includes(dest);
  }

  #isOrdered(packet: Packet): boolean {
    return this.#network.ordered && this.#isPeer(packet);
  }
}

type Definition = ReturnType<typeof generateProtocol>['definition'];
type Chart = ReturnType<typeof replay>;

/** The bits of `coins` are the random numbers of a step. */
function replay(definition: Definition, history: History) {
  const actor = new NodeActor(definition, { isStrict: false });
  const steps = history.map(({ cause, coins }) => {
    let tossed = 0;
    return actor.step(cause, () => 0.9 * ((coins >> tossed++) & 1));
  });
  const { context, historyValue } = actor.snapshot;
  const view = viewOf(actor.snapshot);
  const tick = actor.timers.get('node tick')?.event.type;
  const pending = [[...actor.timers.keys()].sort(), tick, ...actor.pendingCalls.keys()];
  const { input } = history[0]!.cause as Cause & { type: 'start' };
  const key = [input.id, view, JSON.stringify(context), historyValue.history?.[0]?.id, pending].join();
  const { durable } = roleOf(definition.roles, input.nodes, input.id);
  return {
    history,
    snapshot: actor.snapshot,
    view,
    key,
    step: steps.at(-1)!,
    stored: Object.fromEntries(durable.map((field) => [field, context[field]])),
  };
}

function createStepper(definition: Definition) {
  const known = new Map<string, Chart[]>();
  return (before: Chart | null, cause: Cause): Chart[] => {
    const key = before?.key + JSON.stringify(cause);
    const results = known.get(key) ?? [];
    known.set(key, results);
    while (results.length < 2 ** Math.max(0, ...results.map(({ step }) => step.readings.length)))
      results.push(replay(definition, [...(before?.history ?? []), { cause, coins: results.length }]));
    return results;
  };
}
