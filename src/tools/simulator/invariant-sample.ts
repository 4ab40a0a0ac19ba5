import type { AnyMachineSnapshot } from 'xstate';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { type Cause, type NodeActor, type NodeStep, ROOT } from '../../core/maelstrom/protocol/node-actor.ts';
import { type Readings, withoutConsole } from '../../core/platform/virtual-globals.ts';
import { capture } from '../model-check/protocol/capture.ts';
import { judgeVacuity } from '../model-check/protocol/vacuity.ts';
import { bindToNodes } from '../workloads/user-protocol.ts';
import type { Judgement } from '../workloads/verdict.ts';
import { type SimulationOptions, simulatedNodes } from './options.ts';
import { ProtocolRun } from './protocol-run.ts';

/** The sample comes from the first steps of at most so many runs. */
const LIMITS = { runs: 10, stepsPerRun: 400 };

/**
 * Repeats the beginnings of some runs of a campaign, and finds the invariants that their snapshots cannot make false.
 * @param optionsOf returns the options of the run with this index
 */
export function judgeInvariants(
  definition: ProtocolDefinition,
  runs: number,
  optionsOf: (index: number) => SimulationOptions,
): Judgement[] {
  if (!definition.properties.some(({ kind }) => kind === 'always')) return [];
  const nodes = simulatedNodes(optionsOf(0));
  const protocol = bindToNodes(definition, nodes);
  const sample = new Map(nodes.map((name) => [name, [] as AnyMachineSnapshot[]]));
  const addRun = (index: number) => {
    const run = new SamplingRun(definition, { ...optionsOf(index), nodes: nodes.length }, sample);
    withoutConsole(() => run.advance(Number.POSITIVE_INFINITY, () => run.steps >= LIMITS.stepsPerRun));
  };
  addRun(0);
  const suspects = judgeVacuity(protocol, sample);
  if (suspects.length === 0 || runs === 1) return suspects;
  for (let index = 1; index < Math.min(runs, LIMITS.runs); index += 1) addRun(index);
  const properties = protocol.properties.filter(({ name }) => suspects.some((one) => one.property === name));
  return judgeVacuity({ ...protocol, properties }, sample);
}

class SamplingRun extends ProtocolRun {
  steps = 0;
  readonly #sample: ReadonlyMap<string, AnyMachineSnapshot[]>;

  constructor(
    definition: ProtocolDefinition,
    options: SimulationOptions,
    sample: ReadonlyMap<string, AnyMachineSnapshot[]>,
  ) {
    super(definition, options);
    this.#sample = sample;
  }

  protected override performStep(id: string, cause: Cause, actor: NodeActor, read: Readings): NodeStep {
    const step = super.performStep(id, cause, actor, read);
    this.steps += 1;
    this.#sample.get(id)?.push(capture(actor).snapshots.get(ROOT)!);
    return step;
  }
}
