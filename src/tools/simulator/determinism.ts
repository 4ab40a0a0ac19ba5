import type { AnyMachineSnapshot } from 'xstate';
import { ACCELERATOR_DIFFERS, isAcceleratorWrong } from '../../core/maelstrom/protocol/acceleration.ts';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { type Cause, NodeActor, type NodeStep } from '../../core/maelstrom/protocol/node-actor.ts';
import { adviseOnDeterminism } from '../../core/maelstrom/protocol/real-calls.ts';
import { withoutConsole } from '../../core/platform/virtual-globals.ts';
import { stateText } from '../../core/runtime/plain-data.ts';
import { messageOf } from '../../core/util/format.ts';
import { haveSameParts } from '../search/parts.ts';

type Recorded = { readonly cause: Cause; readonly step: NodeStep; readonly number: number };
/** A step whose repetition has another result. `thrown` is a sentence about its error. */
type Differing = Recorded & { readonly thrown?: string };

/** Limits the memory of a long run, because a step keeps its snapshots. */
const MAX_RECORDED_STEPS = 5000;

const NOT_DETERMINISTIC = 'the chart is not deterministic. The same events led to another result';

/**
 * Finds a chart that depends on state outside its node, and a mistake of the accelerator: a new actor in stock XState must
 * repeat the node's steps exactly.
 */
export class DeterminismChecker {
  readonly #protocol: ProtocolDefinition;
  /** The steps that followed each start of a node. */
  readonly #incarnations = new Map<NodeActor, { readonly id: string; readonly steps: Recorded[] }>();
  #recorded = 0;

  constructor(protocol: ProtocolDefinition) {
    this.#protocol = protocol;
  }

  record(id: string, cause: Cause, step: NodeStep, actor: NodeActor): void {
    if (++this.#recorded > MAX_RECORDED_STEPS) return;
    if (cause.type === 'start') this.#incarnations.set(actor, { id, steps: [] });
    this.#incarnations.get(actor)?.steps.push({ cause, step, number: this.#recorded });
  }

  /**
   * @param maxSteps how many of the run's first steps are repeated
   * @returns a description of the first step that has another result; null if there is none
   */
  check(maxSteps = MAX_RECORDED_STEPS): string | null {
    for (const { id, steps } of this.#incarnations.values()) {
      const differing = this.#findDiffering(
        steps.filter(({ number }) => number <= maxSteps),
        false,
      );
      if (differing === undefined) continue;
      const { before, snapshot, event, machine } = differing.step.transitions[0] ?? {};
      const state = stateText(((before ?? snapshot) as { value?: string })?.value ?? {}) || machine?.id;
      const upToThere = steps.filter(({ number }) => number <= differing.number);
      const isOurs = isAcceleratorWrong(
        (isAccelerated) => this.#findDiffering(upToThere, isAccelerated) === undefined,
      );
      const advice = adviseOnDeterminism(this.#protocol, 'move variables that change into the context');
      return `${id}, in state "${state}" on event "${event?.type}": ${isOurs ? ACCELERATOR_DIFFERS : `${NOT_DETERMINISTIC}; ${advice}`}${differing.thrown ?? ''}`;
    }
    return null;
  }

  #findDiffering(steps: readonly Recorded[], isAccelerated: boolean): Differing | undefined {
    const actor = new NodeActor(this.#protocol, { isStrict: true, isAccelerated });
    const matched = new Map<object, object>();
    return withoutConsole(() => {
      for (const one of steps) {
        const readings = one.step.readings.values();
        try {
          const again = actor.step(one.cause, () => readings.next().value ?? 0);
          if (!haveSameParts(resultOf(one.step), resultOf(again), matched)) return one;
        } catch (error) {
          return { ...one, thrown: `. The repeated step has thrown: ${messageOf(error)}` };
        }
      }
      return undefined;
    });
  }
}

function resultOf({ sent, completion, timers, transitions }: NodeStep): unknown {
  const snapshots = transitions.map(({ snapshot }) => snapshot as AnyMachineSnapshot | null);
  return [sent, completion, timers, snapshots.map((snapshot) => [snapshot?.value, snapshot?.context])];
}
