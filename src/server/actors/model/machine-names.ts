import type { AnyStateMachine } from 'xstate';

/** The name of a machine is the first part of the names of its sources, such as `order` in `order/charge`. */
export type MachineName = {
  readonly name: string;
  /** The names that it would have among other machines. No machine has one of them now. */
  readonly formerNames: readonly string[];
};

/** The id that XState gives to a machine without one. */
const DEFAULT_ID = '(machine)';

/**
 * Gives each machine that can run a name of its own: its actor type, or else its id if that is unique, or else its
 * path from an actor type, such as `mail/sender`.
 * @param others machines that no actor type declares as a child, but that a function may spawn
 * @param listChildren returns the child machines of a machine, with the names under which it has them
 */
export function nameMachines(
  types: readonly { readonly name: string; readonly machine: AnyStateMachine }[],
  others: readonly AnyStateMachine[],
  listChildren: (machine: AnyStateMachine) => readonly (readonly [name: string, AnyStateMachine])[],
): ReadonlyMap<AnyStateMachine, MachineName> {
  const paths = new Map<AnyStateMachine, string[]>();
  const taken = new Set<string>();
  const addPaths = (root: AnyStateMachine, rootPath: string) => {
    const found = new Map([[root, rootPath]]);
    for (const [machine, path] of found) {
      paths.getOrInsert(machine, []).push(path);
      for (const [name, child] of listChildren(machine)) found.getOrInsert(child, `${path}/${name}`);
    }
  };
  const typeNames = new Map<AnyStateMachine, string>();
  for (const { name, machine } of types) {
    addPaths(machine, name);
    typeNames.getOrInsert(machine, name);
    taken.add(name);
  }
  for (const machine of others) if (!paths.has(machine)) addPaths(machine, machine.id);
  const byId = Map.groupBy(paths.keys(), ({ id }) => id);
  const names = new Map(typeNames);
  for (const [machine, [path]] of paths) {
    if (names.has(machine)) continue;
    const { id } = machine;
    const isUnique = id !== DEFAULT_ID && byId.get(id)!.every((one) => one === machine || typeNames.has(one));
    let name = isUnique && !taken.has(id) ? id : path!;
    // An id or a type can contain slashes, and so look like a path.
    while (taken.has(name)) name += '/';
    taken.add(name);
    names.set(machine, name);
  }
  const isFree = (name: string) => !taken.has(name);
  return new Map(
    names.entries().map(([machine, name]) => {
      const isChild = paths.get(machine)!.some((path) => path.includes('/')) || !typeNames.has(machine);
      const formerNames = [...paths.get(machine)!, ...(isChild ? [machine.id] : [])].filter(isFree);
      // One machine can be several actor types.
      const otherTypes = types.filter((type) => type.machine === machine && type.name !== name);
      return [machine, { name, formerNames: [...formerNames, ...otherTypes.map((type) => type.name)] }];
    }),
  );
}
