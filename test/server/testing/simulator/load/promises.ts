import { DEFAULT_DEADLINE_MS } from '../../../../../src/client/options.ts';
import { type Call, type History, RECOVERY_MS } from './load-run.ts';
import { type Disturbance, loadOf, type Program, stepMsOf } from './scenario.ts';

/** The promises in docs/reference/client.md, under "Under load". Each function returns the calls that break one. */

/** Recovery and isolation hold for events that have this much time, and so many times the longest step. */
const LEAST_TIME = { ms: 500, steps: 4 } as const;
const SLOW_STEP_MS = 50;

const PROMISES = {
  backoff: ({ storm }: History) => storm,

  recovery: ({ calls, programs, calmMs }: History) => {
    const steady = programs.filter(isSteady);
    return calls.filter(
      (call) => call.startMs >= calmMs + RECOVERY_MS && hasTime(call.program, steady) && !isPrompt(call),
    );
  },

  isolation: ({ calls, programs, scenario: { disturbance } }: History) => {
    const served = programs.filter((one) => !isLost(one, disturbance));
    const modest = served.filter((one) => isModest(one, served) && hasTime(one, served));
    const isDisturbed = ({ startMs, endMs }: Call) =>
      !('program' in disturbance) &&
      endMs >= disturbance.atMs &&
      startMs < disturbance.atMs + disturbance.ms + RECOVERY_MS;
    return calls.filter((call) => modest.includes(call.program) && !isDisturbed(call) && !isPrompt(call));
  },

  completion: (history: History) =>
    history.calls.filter((call) => {
      const { program, outcome } = call;
      const hasDefaults = program.via !== 'http' && program.limit === undefined;
      if (isLost(program, history.scenario.disturbance)) return outcome !== 'refused' && hasDefaults;
      return (
        outcome === 'open' ||
        (hasDefaults && !isSteady(program) && outcome !== 'served' && !endsInOutage(call, history))
      );
    }),

  honesty: ({ calls, applied }: History) =>
    calls.filter(({ program, outcome, number }) =>
      applied.has(number) ? outcome === 'refused' : outcome === 'served' && program.call !== 'get',
    ),
} as const;

function isLost(program: Program, disturbance: Disturbance): boolean {
  return disturbance.kind === 'lost owner' && disturbance.program === program;
}

function isSteady({ calls }: Program): boolean {
  return calls === undefined;
}

function isPrompt({ outcome, startMs, endMs }: Call): boolean {
  return outcome === 'served' && endMs - startMs <= DEFAULT_DEADLINE_MS;
}

/** Whether the five seconds before a call's end had a pause or a failover, and no served call of its program. */
function endsInOutage({ program, endMs }: Call, { calls, scenario: { disturbance } }: History): boolean {
  const fromMs = endMs - DEFAULT_DEADLINE_MS + 1;
  if (disturbance.kind !== 'pause' && disturbance.kind !== 'kill') return false;
  if (disturbance.atMs < fromMs || disturbance.atMs > endMs) return false;
  const isServedMeanwhile = (one: Call) =>
    one.outcome === 'served' && one.endMs > fromMs && one.endMs < endMs;
  return !calls.some((one) => one.program === program && isServedMeanwhile(one));
}

function hasTime(program: Program, running: readonly Program[]): boolean {
  const longestStepMs = stepMsOf(program) === 0 ? 0 : Math.max(...running.map(stepMsOf));
  return (program.limit?.ms ?? DEFAULT_DEADLINE_MS) >= LEAST_TIME.ms + LEAST_TIME.steps * longestStepMs;
}

/** Whether a steady program belongs to a caller that asks for less than an equal share. */
function isModest(program: Program, programs: readonly Program[]): boolean {
  const callerOf = (one: Program) => (one.via === 'client' ? one : one.via);
  if (!isSteady(program)) return false;
  if (stepMsOf(program) === 0)
    return programs.every(
      (one) => isSteady(one) || one.call !== program.call || callerOf(one) !== callerOf(program),
    );
  const typeOf = ({ call }: Program) => (typeof call === 'string' ? null : call.type);
  const senders = programs.filter((one) => typeOf(one) !== null);
  const ofType = senders.filter((one) => typeOf(one) === typeOf(program));
  if (program.target === 'shared' && ofType.some((one) => one !== program && one.target === 'shared'))
    return false;
  const load = ofType.reduce((sum, one) => sum + (callerOf(one) === callerOf(program) ? loadOf(one) : 0), 0);
  const share = 1 / new Set(senders.map(typeOf)).size / new Set(ofType.map(callerOf)).size;
  // Slow actors have half of the time. Between two programs, that is an equal share anyway.
  const hasSlowActors = senders.some((one) => one.target !== 'many' && stepMsOf(one) >= SLOW_STEP_MS);
  return load < (hasSlowActors && senders.length > 2 ? share / 2 : share);
}

/** Returns a line for each promise that a run has broken. It begins with the name of the promise. */
export function findBrokenPromises(history: History): string[] {
  return Object.entries(PROMISES).flatMap(([name, findCalls]) => {
    const calls = findCalls(history);
    if (calls.length === 0) return [];
    const { program, startMs, endMs, outcome, reason } = calls[0]!;
    const first = `of program ${history.programs.indexOf(program)}, from ${Math.round(startMs)} to ${Math.round(endMs)} ms`;
    return `${name} is broken by ${calls.length} calls. The first is ${first}: ${outcome}. ${reason}`;
  });
}

/** Shows the seed, the programs, and the share of the calls of each second that were served. */
export function describeRun({ scenario, programs, calls, calmMs }: History): string {
  const { seed, nodes, syncMs, disturbance } = scenario;
  const lines = programs.flatMap((program, at) => {
    const own = calls.filter((call) => call.program === program);
    const shares = Array.from({ length: 1 + (own.at(-1)?.startMs ?? 0) / 1000 }, (_, second) => {
      const started = own.filter(({ startMs }) => Math.floor(startMs / 1000) === second);
      const served = started.filter(({ outcome }) => outcome === 'served');
      return started.length === 0 ? '-' : Math.floor((100 * served.length) / started.length);
    });
    return [`program ${at}: ${JSON.stringify(program)}`, `  served each second, in %: ${shares.join(' ')}`];
  });
  const shown =
    'program' in disturbance ? `${disturbance.kind}, the last program` : JSON.stringify(disturbance);
  return [
    `seed ${seed}: ${nodes === 1 ? 'one node' : `${nodes} nodes`}, syncs of up to ${syncMs} ms`,
    `disturbance: ${shown}; calm from ${Math.round(calmMs)} ms on`,
    ...lines,
  ].join('\n');
}
