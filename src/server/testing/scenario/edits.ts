import { type AnyStateMachine, createMachine } from 'xstate';
import { hash } from '../../../core/util/index.ts';
import { afterType, isInternal } from '../../../core/xstate/events.ts';
import { type ChartState, outlineOf, setupOf, statesOf } from '../../../core/xstate/index.ts';
import { describeSpawns, describeState } from '../../actors/model/declarations.ts';
import type { Declaration } from '../../actors/model/record.ts';

/**
 * The edits that simulated deploys make to the user's machines. They change the ids that XState gives to timers and
 * invocations, and nothing that the machine does. So the runtime must match all running work, and no actor may wait.
 */

/** Begins the name of an added `after` or `invoke`, and the suffix of a renamed delay. */
const MARK = '~';
/** The logic of an added `invoke`. It ends at once, because a deploy cannot remove a running one. */
const ADDED_CHILD = createMachine({ initial: 'ended', states: { ended: { type: 'final' } } });

/**
 * Returns the machine as a build has it. In some states, it renames the delays, adds an `after` that does nothing, or
 * adds an `invoke` in front of the others.
 */
export function editMachine(machine: AnyStateMachine, build: number): AnyStateMachine {
  if (build === 0 || !isEditable(machine)) return machine;
  const delays: { [name: string]: unknown } = { ...setupOf(machine).delays };
  const editState = (node: ChartState): object => {
    const { config, id } = node;
    const draws = (edit: string) => (hash(build, `${edit} ${id}`) >>> 8) % 2 === 0 && !hasTwins(node);
    const states = node.children.map((child) => [child.key, editState(child)]);
    const after = Object.entries(config.after ?? {}).map(([delay, transitions]): [string, unknown] => {
      if (!draws('delays')) return [delay, transitions];
      const name = `${delay}${MARK}${build}`;
      delays[name] = Number.isNaN(Number(delay)) ? delays[delay] : Number(delay);
      return [name, transitions];
    });
    if (after.length > 0 && draws('after')) after.unshift([MARK, { actions: MARK }]);
    const invoke = [config.invoke ?? []].flat();
    if (invoke.length > 0 && draws('invoke')) invoke.unshift({ src: MARK, onDone: {} });
    return { ...config, states: Object.fromEntries(states), after: Object.fromEntries(after), invoke };
  };
  const config = editState(outlineOf(machine).root);
  const Machine = machine.constructor as new (config: object, setup: object) => AnyStateMachine;
  const actors = { ...setupOf(machine).actors, [MARK]: ADDED_CHILD };
  return new Machine(config, { ...setupOf(machine), delays: { ...delays, [MARK]: 100 }, actors });
}

/** Returns the id that a timer has in the user's own machine, or null for an added `after`. */
export function originalTimer(id: string): string | null {
  return id.startsWith(afterType(MARK, '')) ? null : id.replace(/~\d+\./, '.');
}

/** Returns the id that an invoked child of an edited machine has in the user's own machine. */
export function originalChild(machine: AnyStateMachine, id: string): string {
  for (const { invocations: invoke } of statesOf(machine)) {
    const position = invoke.findIndex((one) => one.id === id);
    if (position > 0 && invoke[0]?.src === MARK) return id.replace(`${position}.`, `${position - 1}.`);
  }
  return id;
}

/** A wildcard would take the events of the additions. A child from an inline `spawnChild` may be known by an id. */
function isEditable(machine: AnyStateMachine): boolean {
  const events = statesOf(machine).flatMap(({ config }) => Object.keys(config.on ?? {}));
  return describeSpawns(machine).length === 0 && !events.some((one) => one === '*' || isInternal(one));
}

/** Two declarations that look alike cannot be matched once their ids change. */
function hasTwins(node: ChartState): boolean {
  const looks = describeState(node).map(meaningOf);
  return new Set(looks).size < looks.length;
}

/** Returns the parts of a declaration that no edit changes. */
export function meaningOf({ kind, state, src, logic, targets, body }: Declaration): string {
  return JSON.stringify([kind, state, src, logic, targets, body]);
}
