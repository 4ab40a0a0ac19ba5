import { type PathWithWorlds, retake, tallyMessages } from './counterexample.ts';
import type { LocalTransition, ProtocolModel, ProtocolWorld } from './model.ts';
import type { InternedMessage } from './processes.ts';
import { CutOff } from './reactions.ts';

/**
 * Replaces the duplicates of a counterexample with retries. A duplicate costs no timeout, so the search finds it before
 * a retry with the same effect. To assume a network without duplicates could then hide the bug behind a bound.
 */

/** For one duplicate, the most steps that are tried, and the most runs that are judged. */
const MAX_TRIED = { steps: 3000, runs: 100 };

/** Steps that are inserted before a position of a run. Each of them causes the next. */
type Chain = {
  readonly position: number;
  readonly steps: readonly LocalTransition[];
  /** The state after them. */
  readonly world: ProtocolWorld;
};

/**
 * @param fails whether another run fails in the same way
 * @returns such a run without duplicates, which may exceed the bound on timeouts; null if none is found
 */
export function replaceDuplicates(
  model: ProtocolModel,
  { beginning, transitions }: PathWithWorlds,
  fails: (run: PathWithWorlds) => boolean,
): PathWithWorlds | null {
  const world = model.allowTimeouts(beginning.world, transitions.length + MAX_TRIED.steps);
  try {
    let run: PathWithWorlds | null = retake(model, { ...beginning, world }, transitions);
    while (run !== null && countDuplicates(model, run) > 0) run = replaceFirst(model, run, fails);
    return run;
  } catch (error) {
    // The inserted steps have reached a limit of the search.
    if (error instanceof CutOff) return null;
    throw error;
  }
}

function countDuplicates(model: ProtocolModel, run: PathWithWorlds): number {
  return tallyMessages(model, run).duplicates.length;
}

/** Delivers a message of the same type on the same link instead of the first duplicate. Its fields may differ. */
function replaceFirst(
  model: ProtocolModel,
  run: PathWithWorlds,
  fails: (run: PathWithWorlds) => boolean,
): PathWithWorlds | null {
  const { duplicates, undelivered } = tallyMessages(model, run);
  const index = duplicates[0]!;
  const { src, dest, body } = run.transitions[index]!.cause as InternedMessage;
  const isRetry = (one: InternedMessage) =>
    one.src === src && one.dest === dest && one.body.type === body.type;
  const known = new Set(run.transitions.flatMap(({ reaction }) => reaction?.sent ?? []));
  // What follows from a retry may have other fields, too, such as the id of its request.
  const take = (transitions: readonly LocalTransition[]) =>
    retake(
      model,
      run.beginning,
      transitions,
      ({ cause }, { event }) =>
        cause.type === 'message' &&
        !known.has(cause) &&
        cause.src === event.src &&
        cause.body.type === event.type,
    );
  let runsLeft = MAX_TRIED.runs;
  const tryRetry = (retry: InternedMessage, position: number, steps: Chain['steps']) => {
    const before = take(run.transitions.slice(0, index).toSpliced(position, 0, ...steps));
    runsLeft -= 1;
    return model
      .listPossible(before.worlds.at(-1)!, model.indexOf(dest))
      .filter(({ cause }) => cause === retry)
      .map((arrival) => take([...before.transitions, arrival, ...run.transitions.slice(index + 1)]))
      .find((other) => countDuplicates(model, other) < duplicates.length && fails(other));
  };
  for (const { position, steps } of listChains(model, run, index)) {
    const sent = steps.at(-1)?.reaction?.sent ?? (position === index ? undelivered : []);
    for (const retry of sent.filter(isRetry)) {
      const replaced = tryRetry(retry, position, steps);
      if (replaced !== undefined || runsLeft === 0) return replaced ?? null;
    }
  }
  return null;
}

/**
 * The chains that may begin before a step of a run, the shortest first. The first step of a chain is a timeout, or the
 * arrival of a message that the run leaves out.
 */
function* listChains(model: ProtocolModel, run: PathWithWorlds, index: number): Generator<Chain> {
  const taken = new Set(run.transitions.map(({ cause }) => cause));
  const mayBegin = ({ cause }: LocalTransition) =>
    cause.type === 'message' ? !taken.has(cause) : cause.type === 'timer' || cause.type === 'elapse';
  const worlds = run.worlds.slice(0, index + 1);
  const chains: Chain[] = worlds.map((world, position) => ({ position, steps: [], world })).reverse();
  for (const chain of chains) {
    yield chain;
    if (chains.length >= worlds.length + MAX_TRIED.steps) continue;
    const { position, steps, world } = chain;
    const last = steps.at(-1);
    for (const step of world.locals.flatMap((_, process) => model.listPossible(world, process))) {
      const isNext = last === undefined ? mayBegin(step) : causes(last, step);
      const next = isNext && !step.effect?.error && model.apply(world, step);
      if (next) chains.push({ position, steps: [...steps, step], world: next });
    }
  }
}

/** A step causes the arrival of its messages, and the next timeout of its chart. Time may always pass. */
function causes(last: LocalTransition, { cause, from }: LocalTransition): boolean {
  if (cause.type === 'message') return last.reaction?.sent.includes(cause) ?? false;
  if (cause.type !== 'timer') return cause.type === 'elapse';
  return last.cause.type === 'elapse' || last.from.state.process === from.state.process;
}
