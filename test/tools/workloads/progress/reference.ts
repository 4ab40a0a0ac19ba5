import type { AnyEventObject } from 'xstate';
import { type Service, TICK_MS } from './random-service.ts';
import { type Process, replay, type Sent } from './stock-process.ts';

/**
 * The rule of progress as docs/protocol-reference.md states it, applied to every state of a plain search. It shares no code
 * with the checker: it stores whole states, and tries all permutations of a history.
 */

const LIMIT_TICKS = 30;
const NEVER_BLOCKING = ['release', 'set', 'get'];

type Member = {
  readonly process: Process;
  /** The ticks until each timer fires. */
  readonly timers: readonly (readonly [name: string, ticks: number])[];
  readonly timeoutsLeft: number;
  readonly isDown: boolean;
};
/** A message that is not due any more can still arrive as a duplicate. */
type Message = Sent & { readonly text: string; readonly isDue: boolean };
type Call = {
  readonly client: string;
  readonly type: string;
  readonly reply: AnyEventObject | null;
  /** The positions of the calls that had their results before this one began. */
  readonly after: readonly number[];
};
type State = {
  readonly members: { readonly [name: string]: Member };
  readonly messages: readonly Message[];
  readonly calls: readonly Call[];
  readonly crashesLeft: number;
};

/** `ambiguous`: the verdict depends on the order of the requests after the faults. `too large`: the search has given up. */
export type Expected = 'not linearizable' | 'hangs' | 'no failover' | 'ambiguous' | 'right' | 'too large';

const hasResult = ({ reply }: Call) => reply !== null && reply.type !== 'error';

export class Reference {
  /** Whether an operation that stayed open was excused. */
  hasExcused = false;
  readonly #service: Service;
  readonly #steps = new Map<string, Process>();
  readonly #ids = new Map<string, number>();

  constructor(service: Service) {
    this.#service = service;
  }

  judge(maxStates: number): Expected {
    const { options, nodes } = this.#service;
    const states = this.#search(maxStates);
    if (states === null) return 'too large';
    if (states.some(({ calls }) => !this.#canEnd(calls, () => true))) return 'not linearizable';
    if (options.safetyOnly) return 'right';
    const tolerated = [
      [],
      ...(options.roles.proxy.tolerates === 1 ? nodes.slice(1).map((name) => [name]) : []),
    ];
    const verdicts = new Map<string, Expected>();
    for (const state of states) {
      if (options.requests.some((_, index) => this.#findNext(state, index) !== undefined)) continue;
      const down = nodes.filter((name) => state.members[name]!.isDown);
      for (const away of tolerated) {
        if (!down.every((name) => away.includes(name)) || !this.#isAssumed(away)) continue;
        const calm = this.#calm(state, away);
        const key = `${down} ${this.#keyOf(calm)}`;
        if (verdicts.has(key)) continue;
        const results = [false, true].map((isReversed) => this.#makesProgress(calm, isReversed));
        const failure = away.length === down.length ? 'hangs' : 'no failover';
        verdicts.set(
          key,
          results.includes(true) ? (results.includes(false) ? 'ambiguous' : 'right') : failure,
        );
        if (verdicts.get(key) === 'hangs') return 'hangs';
      }
    }
    const found = [...verdicts.values()];
    return (['no failover', 'ambiguous'] as const).find((one) => found.includes(one)) ?? 'right';
  }

  #isAssumed(down: readonly string[]): boolean {
    return this.#service.options.assuming?.(null, { down }) ?? true;
  }

  // The search

  #search(maxStates: number): State[] | null {
    const { nodes, options, bounds } = this.#service;
    const empty: State = { members: {}, messages: [], calls: [], crashesLeft: bounds.crashes };
    const names = [...nodes, ...options.requests.map((_, index) => `c${index + 1}`)];
    const first = names.reduce((state, name) => this.#start(state, name), empty);
    const seen = new Map([[this.#keyOf(first), first]]);
    for (const state of seen.values()) {
      if (seen.size > maxStates) return null;
      for (const next of this.#listSuccessors(state))
        if (!seen.has(this.#keyOf(next))) seen.set(this.#keyOf(next), next);
    }
    return [...seen.values()];
  }

  #keyOf({ members, messages, calls, crashesLeft }: State): string {
    const idOf = (text: string) => this.#ids.get(text) ?? this.#ids.set(text, this.#ids.size).size - 1;
    const { ordered } = this.#service.options.network;
    const rank = (one: Message) => (ordered ? one.src + one.dest : one.text);
    return [
      Object.values(members).map((one) => [idOf(one.process.key), one.timers, one.timeoutsLeft, one.isDown]),
      messages
        .toSorted((a, b) => idOf(rank(a)) - idOf(rank(b)))
        .map(({ text, isDue }) => [idOf(text), isDue]),
      idOf(JSON.stringify(calls)),
      crashesLeft,
    ].join(';');
  }

  *#listSuccessors(state: State): Generator<State> {
    const { lossy, duplicating, ordered } = this.#service.options.network;
    for (const [index, message] of state.messages.entries()) {
      const isOvertaking = state.messages
        .slice(0, index)
        .some(({ src, dest }) => src === message.src && dest === message.dest);
      if (ordered && isOvertaking) continue;
      const messages = duplicating
        ? state.messages.with(index, { ...message, isDue: false })
        : state.messages.toSpliced(index, 1);
      yield this.#deliver({ ...state, messages }, message);
      if (ordered && lossy) yield { ...state, messages };
    }
    for (const index of this.#service.options.requests.keys()) {
      const type = this.#findNext(state, index);
      if (type !== undefined) yield this.#begin(state, `c${index + 1}`, type);
    }
    for (const [name, member] of Object.entries(state.members)) {
      // No process has two timers at once.
      const [timer] = member.timers;
      if (timer !== undefined && member.timeoutsLeft > 0)
        yield this.#step(update(state, name, { timeoutsLeft: member.timeoutsLeft - 1 }), name, timer[0]);
      yield* this.#listCrashes(state, name);
    }
  }

  *#listCrashes(state: State, name: string): Generator<State> {
    const { nodes, options } = this.#service;
    const { failures, durable } = name === 'n1' ? options.roles.server : options.roles.proxy;
    if (!nodes.includes(name) || state.crashesLeft === 0 || failures === 'none' || !this.#isAssumed([name]))
      return;
    // A crash may lose the messages that its node has sent. An ordered link loses only its last ones.
    let choices: Message[][] = [[]];
    for (const message of state.messages.toReversed()) {
      const isLosable = (kept: Message[]) =>
        message.src === name &&
        message.isDue &&
        !(options.network.ordered && kept.some(({ src, dest }) => src === name && dest === message.dest));
      const lose = (kept: Message[]) =>
        options.network.duplicating ? [{ ...message, isDue: false }, ...kept] : kept;
      choices = choices.flatMap((kept) => [
        [message, ...kept],
        ...(isLosable(kept) && !options.network.lossy ? [lose(kept)] : []),
      ]);
    }
    const { context } = state.members[name]!.process.snapshot;
    for (const messages of choices) {
      const crashed = { ...state, messages, crashesLeft: state.crashesLeft - 1 };
      if (failures === 'crash-stop') yield update(crashed, name, { isDown: true, timers: [] });
      else
        yield this.#start(crashed, name, Object.fromEntries(durable.map((field) => [field, context[field]])));
    }
  }

  #findNext({ calls }: State, index: number): string | undefined {
    const own = calls.filter(({ client }) => client === `c${index + 1}`);
    return own.every(hasResult) ? this.#service.options.requests[index]![own.length]?.[1].type : undefined;
  }

  // Steps

  #start(state: State, id: string, stored = {}): State {
    const { options, bounds } = this.#service;
    const machine = id.startsWith('c')
      ? options.client
      : options.roles[id === 'n1' ? 'server' : 'proxy'].node;
    const { process, timeoutsLeft = bounds.timeouts } = state.members[id] ?? {};
    const origin = { machine, input: { id, stored }, calls: process?.calls ?? 0 };
    const started = this.#remember(JSON.stringify([origin.input, origin.calls]), () => replay(origin, []));
    return this.#enter(update(state, id, { timers: [], timeoutsLeft, isDown: false }), id, started);
  }

  #remember(key: string, create: () => Process): Process {
    return this.#steps.get(key) ?? this.#steps.set(key, create()).get(key)!;
  }

  #begin(state: State, client: string, type: string): State {
    const after = state.calls.flatMap((call, index) => (hasResult(call) ? index : []));
    const calls = [...state.calls, { client, type, reply: null, after }];
    return this.#step({ ...state, calls }, client, { type: 'operation', request: { type } });
  }

  #deliver(state: State, { src, dest, body }: Message): State {
    return this.#step(state, dest, { ...body, src });
  }

  #step(state: State, name: string, input: AnyEventObject | string): State {
    const { process, isDown } = state.members[name]!;
    if (isDown) return state;
    const next = () => replay(process.origin, [...process.inputs, input]);
    return this.#enter(state, name, this.#remember(process.key + JSON.stringify(input), next));
  }

  #enter(state: State, name: string, process: Process): State {
    const { duplicating } = this.#service.options.network;
    const kept = state.members[name]!.timers.filter(([timer]) => !process.timers.has(timer));
    const started = [...process.timers].flatMap(([timer, ms]) =>
      ms === null ? [] : [[timer, ms / TICK_MS] as const],
    );
    const sent = process.sent.map((one) => ({ ...one, text: JSON.stringify(one), isDue: true }));
    const isSentAgain = ({ text }: Message) => duplicating && sent.some((one) => one.text === text);
    const isOpen = (call: Call) => call.client === name && call.reply === null;
    return {
      ...update(state, name, { process, timers: [...kept, ...started] }),
      messages: [...state.messages.filter((one) => !isSentAgain(one)), ...sent],
      calls: state.calls.map((call) => (isOpen(call) ? { ...call, reply: process.completion } : call)),
    };
  }

  // After the faults

  #calm(state: State, away: readonly string[]): State {
    const { lossy } = this.#service.options.network;
    const leaving = away.filter((name) => !state.members[name]!.isDown);
    const messages = state.messages.filter(({ src, isDue }) => isDue && !lossy && !leaving.includes(src));
    const calm = Object.keys(state.members).reduce(
      (next, name) => update(next, name, { timeoutsLeft: 0 }),
      state,
    );
    return leaving.reduce<State>((next, name) => update(next, name, { isDown: true, timers: [] }), {
      ...calm,
      messages,
      crashesLeft: 0,
    });
  }

  /** Delivers all messages, and lets the clients go on with their requests. */
  #flush(from: State): State {
    for (let state = from; ;) {
      const [message, ...messages] = state.messages;
      const ready = this.#service.options.requests.findIndex(
        (_, index) => this.#findNext(state, index) !== undefined,
      );
      if (message !== undefined) state = this.#deliver({ ...state, messages }, message);
      else if (ready >= 0) state = this.#begin(state, `c${ready + 1}`, this.#findNext(state, ready)!);
      else return state;
    }
  }

  #tick(from: State): State {
    let state = from;
    for (const [name, { timers }] of Object.entries(from.members)) {
      state = update(state, name, { timers: timers.map(([timer, ticks]) => [timer, ticks - 1]) });
      for (const [timer, ticks] of timers) if (ticks === 1) state = this.#step(state, name, timer);
    }
    return this.#flush(state);
  }

  /** Runs until no operation is open, one of them blocks, or none has completed for the time limit. Null if one hangs. */
  #awaitOperations(from: State): State | null {
    const listOpen = ({ calls }: State) => calls.filter(({ reply }) => reply === null);
    const countEnded = ({ calls }: State) => calls.filter(({ reply }) => reply !== null).length;
    // Of the operations beside one that blocks, only a release never blocks itself.
    const isExcused = (one: State) =>
      listOpen(one).every(({ type }) => type !== 'release') && this.#mustWait(one, listOpen(one));
    let state = this.#flush(from);
    for (let ticks = 0; ticks < LIMIT_TICKS && listOpen(state).length > 0; ticks += 1) {
      const next = this.#tick(state);
      if (countEnded(next) > countEnded(state)) ticks = -1;
      else if (ticks === 0 && isExcused(next)) return next;
      state = next;
    }
    return listOpen(state).length === 0 || isExcused(state) ? state : null;
  }

  #mustWait({ calls }: State, waiting: readonly Pick<Call, 'client' | 'type'>[]): boolean {
    const { apply } = this.#service.specification;
    const blocksOne = (data: Parameters<typeof apply>[0]) =>
      waiting.some(({ type, client }) => apply(data, type, client) === null);
    const mustWait = this.#canEnd(calls, blocksOne, (call) => call.reply !== null);
    this.hasExcused ||= mustWait;
    return mustWait;
  }

  /** Whether some order of all calls with a result, and of some others, is legal and ends in a wanted state. */
  #canEnd(
    calls: readonly Call[],
    isWanted: (data: Service['specification']['initial']) => boolean,
    mayTakeEffect = (_call: Call) => true,
  ): boolean {
    const { initial, apply } = this.#service.specification;
    const tried = new Set<string>();
    const extend = (placed: readonly number[], data: typeof initial): boolean => {
      const key = `${placed.toSorted()} ${data}`;
      if (tried.has(key)) return false;
      tried.add(key);
      if (calls.every((call, index) => placed.includes(index) || !hasResult(call)) && isWanted(data))
        return true;
      return calls.some((call, index) => {
        if (
          placed.includes(index) ||
          !mayTakeEffect(call) ||
          !call.after.every((one) => placed.includes(one))
        )
          return false;
        const step = apply(data, call.type, call.client);
        if (step === null || (hasResult(call) && step.result.value !== call.reply!.value)) return false;
        return (hasResult(call) || step.data !== data) && extend([...placed, index], step.data);
      });
    };
    return extend([], initial);
  }

  /** Whether the open operations complete, and new clients get each type served that they may send, also in bursts. */
  #makesProgress(calm: State, isReversed: boolean): boolean {
    const { types, allows } = this.#service.specification;
    const order = isReversed ? types.toReversed() : types;
    const served = new Set<string>();
    const hadFaults = this.#service.options.network.lossy || hasCrashed(calm);
    let state = this.#awaitOperations(calm);
    let client: string | null = null;
    // The second pass repeats a type that had to wait for the other one.
    for (const type of [...order, ...order]) {
      for (let attempts = 1; state !== null && !served.has(type); attempts += 1) {
        const last = state.calls.findLast((call) => call.client === client);
        if (last === undefined || last.reply === null || !allows(last.reply).includes(type)) {
          if (!allows(undefined).includes(type)) break;
          client = `c${Object.keys(state.members).length - this.#service.nodes.length + 1}`;
          state = this.#start(state, client);
        }
        const begun = this.#begin(state, client!, type);
        state = this.#awaitOperations(begun);
        const call = state?.calls.findLast((one) => one.client === client);
        if (call === undefined || call.reply === null) break;
        if (hasResult(call)) served.add(type);
        // After a fault, a miss must happen again, but a lock that has missed its release gets no second one.
        else if (type === 'release' && hasAskedRunningNode(begun) && !hadFaults) return false;
        else if (this.#mustWait(state!, [call])) break;
        else if (attempts === LIMIT_TICKS / 3) return false;
      }
    }
    return state !== null && this.#survivesBursts(state, order);
  }

  /** Whether the operations complete if new clients all begin one at the same moment, and then another. A timeout is no reply. */
  #survivesBursts(from: State, order: readonly string[]): boolean {
    const { specification, nodes } = this.#service;
    const first = Object.keys(from.members).length - nodes.length + 1;
    const clients = [0, 1, 2].map((index) => `c${first + index}`);
    let state: State | null = clients.reduce((next, client) => this.#start(next, client), from);
    for (let burst = 0; burst < 2 && state !== null; burst += 1) {
      const owed: number[] = [];
      for (const [index, client] of clients.entries()) {
        const last = state.calls.findLast((call) => call.client === client)?.reply;
        if (last === null) continue;
        const allowed = order.filter((type) => specification.allows(last).includes(type));
        const type = allowed[(burst + index) % allowed.length]!;
        state = this.#begin(state, client, type);
        if (hasAskedRunningNode(state) && NEVER_BLOCKING.includes(type)) owed.push(state.calls.length - 1);
      }
      state = this.#awaitOperations(state);
      // No reply of these services is so late that it follows the client's timeout.
      if (owed.some((index) => state?.calls[index]?.reply?.type === 'error')) return false;
    }
    return state !== null;
  }
}

function hasAskedRunningNode({ members, messages }: State): boolean {
  return !members[messages.at(-1)!.dest]!.isDown;
}

function hasCrashed({ members }: State): boolean {
  return Object.values(members).some(
    ({ isDown, process }) => isDown || process.snapshot.context.hasRestarted,
  );
}

function update(state: State, name: string, fields: Partial<Member>): State {
  return { ...state, members: { ...state.members, [name]: { ...state.members[name]!, ...fields } } };
}
