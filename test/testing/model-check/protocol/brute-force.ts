import { listClients } from '../../../../src/maelstrom/protocol/definition.ts';
import { type Cause, NodeActor } from '../../../../src/maelstrom/protocol/node-actor.ts';
import { type generateProtocol, viewOf } from './random-protocol.ts';

/**
 * A search without any reduction, which shares no code with the model checker. Each new state of a node comes from a new
 * actor, time passes in single milliseconds, and an ordered link loses its messages one by one.
 */

type History = readonly { readonly cause: Cause; readonly coins: number }[];
type Packet = { readonly src: string; readonly dest: string; readonly body: string };
type Timers = readonly (readonly [name: string, remainingMs: number])[];

/** @returns the views of the nodes in all reachable states; null if there are more than `maxStates` */
export function listReachableViews(
  { definition, nodes, bounds }: ReturnType<typeof generateProtocol>,
  maxStates: number,
) {
  const { network, failures } = definition;
  const requests = listClients(definition).flat();
  const react = createStepper(definition);
  type Node = { chart: Chart; timers: Timers; timeoutsLeft: number; isDown: boolean };
  type State = { nodes: Node[]; packets: Packet[]; crashesLeft: number; timestamp: number };
  const states = new Map<string, State>();
  const isPeer = ({ src, dest }: Packet) => nodes.includes(src) && nodes.includes(dest);
  const textOf = ({ src, dest, body }: Packet) => src + dest + body;

  function add(state: State): void {
    const rankOf = (one: Packet) => (network.ordered && isPeer(one) ? one.src + one.dest : textOf(one));
    let packets = state.packets.toSorted(
      (a, b) => Number(rankOf(a) > rankOf(b)) - Number(rankOf(a) < rankOf(b)),
    );
    if (network.duplicating) packets = [...new Map(packets.map((one) => [textOf(one), one])).values()];
    const parts = state.nodes.map(({ chart, timers, timeoutsLeft, isDown }) => [
      chart.key,
      timers,
      timeoutsLeft,
      isDown,
    ]);
    const key = [...parts, packets.map(textOf), state.crashesLeft, state.timestamp].join(';');
    if (!states.has(key)) states.set(key, { ...state, packets });
  }

  function take(state: State, index: number, cause: Cause, changes: Partial<Node> = {}): State[] {
    const node = { ...state.nodes[index], ...changes } as Node;
    return react(cause.type === 'start' ? null : node.chart, cause).map((chart) => {
      const started = [...chart.step.timers].filter((timer): timer is [string, number] => timer[1] !== null);
      const timers = [...node.timers.filter(([name]) => !chart.step.timers.has(name)), ...started].sort(
        (a, b) => a[1] - b[1],
      );
      const sent = chart.step.sent.map(({ dest, body }) => ({
        src: nodes[index] as string,
        dest,
        body: JSON.stringify(body),
      }));
      return {
        ...state,
        nodes: state.nodes.toSpliced(index, 1, { ...node, chart, timers }),
        packets: [...state.packets, ...sent],
      };
    });
  }

  function deliver(state: State, packet: Packet): State[] {
    const { src, dest } = packet;
    const body = JSON.parse(packet.body);
    const without = { ...state, packets: state.packets.filter((one) => one !== packet) };
    if (dest === 'lin-tso') {
      const reply = JSON.stringify({ type: 'ts_ok', ts: state.timestamp, in_reply_to: body.msg_id });
      return [
        {
          ...state,
          timestamp: state.timestamp + 1,
          packets: [...without.packets, { src: dest, dest: src, body: reply }],
        },
      ];
    }
    const isOrdered = network.ordered && isPeer(packet);
    if (state.nodes[nodes.indexOf(dest)]?.isDown) return [];
    if (isOrdered && state.packets.find((one) => one.src === src && one.dest === dest) !== packet) return [];
    const delivered = take(network.duplicating && isPeer(packet) ? state : without, nodes.indexOf(dest), {
      type: 'message',
      src,
      body,
    });
    return isOrdered && network.lossy ? [...delivered, without] : delivered;
  }

  function advanceTime(state: State, node: Node, index: number): State[] {
    const [first] = node.timers;
    if (first === undefined || node.timeoutsLeft === 0) return [];
    const timers: Timers = node.timers.map(([name, ms]) => [name, Math.max(0, ms - 1)]);
    const fired =
      first[1] > 0
        ? []
        : take(state, index, { type: 'timer', name: first[0] }, { timeoutsLeft: node.timeoutsLeft - 1 });
    return [{ ...state, nodes: state.nodes.with(index, { ...node, timers }) }, ...fired];
  }

  function crash(state: State, node: Node, index: number): State[] {
    if (state.crashesLeft === 0 || node.isDown) return [];
    const id = nodes[index] as string;
    let survivors = [state.packets];
    for (const dest of network.ordered ? nodes : []) {
      const link = state.packets.filter((one) => one.src === id && one.dest === dest);
      survivors = survivors.flatMap((packets) => [
        packets,
        ...link.map((_, kept) => packets.filter((one) => !link.includes(one, kept))),
      ]);
    }
    return survivors.flatMap((packets) => {
      const crashed = { ...state, packets, crashesLeft: state.crashesLeft - 1 };
      const down = { ...crashed, nodes: state.nodes.with(index, { ...node, timers: [], isDown: true }) };
      const start: Cause = { type: 'start', input: { id, nodes, stored: node.chart.stored }, lastCallId: 10 };
      return failures === 'crash-stop' ? down : [down, ...take(crashed, index, start, { timers: [] })];
    });
  }

  const packets = requests.map(([dest, body], i) => ({ src: `c${i + 1}`, dest, body: JSON.stringify(body) }));
  let first: State = { nodes: [], packets, crashesLeft: bounds.crashes, timestamp: 0 };
  for (const [index, id] of nodes.entries()) {
    const fresh = { timers: [], timeoutsLeft: bounds.timeouts, isDown: false };
    first = take(
      first,
      index,
      { type: 'start', input: { id, nodes, stored: {} }, lastCallId: 0 },
      fresh,
    )[0] as State;
  }
  add(first);
  const views = new Set<string>();
  for (const state of states.values()) {
    if (states.size > maxStates) return null;
    views.add(state.nodes.map(({ chart, isDown }) => chart.view + isDown).join(' '));
    state.packets.flatMap((packet) => deliver(state, packet)).forEach(add);
    state.nodes.flatMap((node, i) => [...advanceTime(state, node, i), ...crash(state, node, i)]).forEach(add);
  }
  return views;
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
  const key = [view, context.index, context.budget, historyValue.history?.[0]?.id, pending].join();
  return {
    history,
    view,
    key,
    step: steps.at(-1) as (typeof steps)[number],
    stored: { x: context.x, budget: context.budget },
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
