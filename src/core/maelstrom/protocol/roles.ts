import type { AnyStateMachine, ContextFrom } from 'xstate';

/** The failure model of a node: it restarts after a crash, it stays down, or it never crashes. */
export type Failures = 'crash-recovery' | 'crash-stop' | 'none';

/** How many nodes may stay down or cut off while the service goes on: a number, or fewer than half. */
export type Tolerance = number | 'minority';

/** The options of one role in `protocol({ roles })`. A role is a group of nodes that run the same chart. */
export type RoleOptions<M> = {
  /** The chart that the nodes of this role run. */
  readonly node: M;
  /**
   * The number of nodes in this role. The last role takes all remaining nodes, so its count only sets the default size
   * of the cluster. Default: 1.
   */
  readonly count?: number;
  /** The context fields that survive a crash, and come back as `input.stored`. They must be JSON. Default: none. */
  readonly durable?: readonly (M extends AnyStateMachine ? keyof ContextFrom<M> & string : never)[];
  /** The failure model of this role's nodes. Default: the `failures` of the protocol. */
  readonly failures?: Failures;
  /** The number of this role's nodes that may stay down or cut off while the service remains available. Default: 0. */
  readonly tolerates?: Tolerance;
};

/** A role with its defaults. A protocol with a single `node` has one role, whose name is null. */
export type ProtocolRole = {
  readonly name: string | null;
  readonly node: AnyStateMachine;
  readonly count: number;
  readonly durable: readonly string[];
  readonly failures: Failures;
  readonly tolerates: Tolerance;
};

/** The names of the nodes of each role. Each role has at least one. */
export type RoleMembers<Role extends string = string> = {
  readonly [role in Role]: readonly [string, ...string[]];
};

type Counted = Pick<ProtocolRole, 'name' | 'count'>;

/**
 * Assigns the nodes to the roles in order: each role takes the next `count` nodes, and the last role takes the rest.
 * Every node gets the same list of nodes with `init`, so all of them agree on the result without a message.
 */
export function assignRoles<Role extends Counted>(
  roles: readonly Role[],
  nodes: readonly string[],
): { readonly role: Role; readonly members: readonly string[] }[] {
  const remaining = [...nodes];
  return roles.map((role, index) => ({
    role,
    members: index === roles.length - 1 ? remaining : remaining.splice(0, role.count),
  }));
}

/** The role of a node. A node that is not in the list has the last role. */
export function roleOf<Role extends Counted>(
  roles: readonly Role[],
  nodes: readonly string[],
  node: string,
): Role {
  return assignRoles(roles, nodes).find(({ members }) => members.includes(node))?.role ?? roles.at(-1)!;
}

/** The nodes of each named role. It is empty for a protocol with a single `node`. */
export function membersByRole(roles: readonly Counted[], nodes: readonly string[]): RoleMembers {
  return Object.fromEntries(
    assignRoles(roles, nodes).flatMap(({ role: { name }, members }) =>
      name === null ? [] : [[name, members]],
    ),
  ) as unknown as RoleMembers;
}

/**
 * Describes the nodes of each role, as in `viewServer n1; server n2, n3`. The text is empty for a protocol with a
 * single `node`.
 */
export function describeMembers(roles: readonly Counted[], nodes: readonly string[]): string {
  return Object.entries(membersByRole(roles, nodes))
    .map(([role, members]) => `${role} ${members.join(', ')}`)
    .join('; ');
}

/** The size of a cluster in which every role has its `count`. */
export function countMembers(roles: readonly Counted[]): number {
  return roles.reduce((sum, { count }) => sum + count, 0);
}

/** Says why these nodes are too few for the roles; null if every role gets a node. */
export function findShortage(roles: readonly Counted[], nodes: readonly string[]): string | null {
  const empty = assignRoles(roles, nodes).find(({ members }) => members.length === 0);
  if (empty === undefined) return null;
  const needed = countMembers(roles.slice(0, -1)) + 1;
  return `needs at least ${needed} nodes, and with ${nodes.join(', ')} the role "${empty.role.name}" has none`;
}

/** The names n1, n2 and so on. */
export function nameNodes(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `n${index + 1}`);
}
