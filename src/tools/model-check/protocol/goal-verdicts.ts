import { evaluate, type ProtocolProperty, satisfies } from '../../workloads/user-protocol.ts';
import { PairMap } from '../tables.ts';
import type { History } from './clients.ts';
import type { ProtocolModel } from './model.ts';
import { rootOf } from './processes.ts';
import type { ProcessState } from './reactions.ts';
import { hashOf } from './tables.ts';

/** Whether a goal holds in a state, and whether that state violates the assumption. A bound ends no run without faults. */
type Verdict = { readonly holds: boolean; readonly hasLeft: boolean };

const VERDICTS: readonly Verdict[] = [false, true].flatMap((holds) =>
  [false, true].map((hasLeft) => ({ holds, hasLeft })),
);

/** Evaluates a goal once for each state. Runs without faults pass through the same states again and again. */
export class GoalVerdicts {
  static readonly #all = new WeakMap<ProtocolModel, Map<ProtocolProperty, GoalVerdicts>>();
  readonly #model: ProtocolModel;
  readonly #goal: ProtocolProperty;
  /** From the hash of a state to an index of `VERDICTS`. */
  readonly #known = new PairMap();

  static of(model: ProtocolModel, goal: ProtocolProperty): GoalVerdicts {
    const ofModel = GoalVerdicts.#all.getOrInsertComputed(model, () => new Map());
    return ofModel.getOrInsertComputed(goal, () => new GoalVerdicts(model, goal));
  }

  private constructor(model: ProtocolModel, goal: ProtocolProperty) {
    this.#model = model;
    this.#goal = goal;
  }

  judge(states: readonly ProcessState[], down: readonly string[], history: History): Verdict {
    const { nodes } = this.#model.reactions.cluster;
    let { high, low } = hashOf(~history.id);
    for (let index = 0; index < nodes.length; index += 1) {
      const isDown = down.includes(nodes[index]!);
      const hash = hashOf(2 * states[index]!.id + Number(isDown));
      high = (high + hash.high) | 0;
      low = (low + hash.low) | 0;
    }
    let index = this.#known.get(high, low);
    if (index < 0) {
      index = this.#evaluate(states, down, history);
      this.#known.add(high, low, index);
    }
    return VERDICTS[index]!;
  }

  #evaluate(states: readonly ProcessState[], down: readonly string[], history: History): number {
    const { reactions, histories } = this.#model;
    const snapshots = Object.fromEntries(
      reactions.cluster.nodes.map((name, index) => [name, rootOf(states[index]!)]),
    );
    const holds = evaluate(this.#goal, snapshots, {
      down,
      get history() {
        return histories.read(history);
      },
    });
    const hasLeft = !satisfies(reactions.cluster.protocol, 'assuming', snapshots, { down });
    return VERDICTS.findIndex((verdict) => verdict.holds === holds && verdict.hasLeft === hasLeft);
  }
}
