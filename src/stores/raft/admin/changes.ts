/** The body of a message: its type, and the fields of that type. */
export type Body = { readonly type: string; readonly [name: string]: unknown };

export type Transport = {
  /**
   * Sends a request and waits for its reply.
   * @param to the node to ask; null for any
   * @returns the body of the reply; null when none came in time, or there is no such node
   * @throws AdminError when the connection is closed
   */
  request(to: string | null, body: Body): Promise<Body | null>;
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  sleep(ms: number): Promise<void>;
};

/** An admin operation has failed. The message says why, and whether the change may still happen. */
export class AdminError extends Error {
  override readonly name = 'AdminError';
  /** The code of the last error reply (docs/protocol.md); 0 when there was none. */
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

/** The members of a cluster, as reported by a node. */

export type Members = {
  readonly voters: readonly string[];
  /** The previous voters during a change; empty at all other times. */
  readonly outgoing: readonly string[];
  readonly learners: readonly string[];
  readonly leader: string | null;
  /** The log index of the entry that set this membership. */
  readonly index: number;
  /** The last log index that each member is known to have. */
  readonly match: { readonly [node: string]: number };
  /** Members that have lost log entries. They do not count towards a quorum until they have caught up. */
  readonly recovering?: readonly string[];
  /** Members to which the queried node has no connection. Only `actorum serve` reports this. */
  readonly unreachable?: readonly string[];
  /** True if this comes from a leader that a majority has confirmed. False if it is one node's local view. */
  readonly isConfirmed: boolean;
};

/** The error codes that a retry cannot fix: not supported (10), and aborted (14). */
const PERMANENT_CODES: readonly unknown[] = [10, 14];

/**
 * Fetches the membership from the leader. It tries the given nodes in order until one answers.
 * @param nodes the nodes to ask; null for any node
 * @param local true to accept the queried node's local view, which no leader has confirmed
 * @returns the members, or the text of the last error
 * @throws AdminError when the error is permanent
 */
export async function fetchMembers(
  transport: Transport,
  nodes: readonly (string | null)[] = [null],
  local = false,
): Promise<Members | string> {
  let problem = 'no node answered';
  for (const node of nodes) {
    const reply = await transport.request(node, local ? { type: 'members', local } : { type: 'members' });
    if (reply?.type === 'members_ok') return parseMembers(reply, !local);
    if (typeof reply?.text === 'string') problem = reply.text;
    if (PERMANENT_CODES.includes(reply?.code)) throw new AdminError(Number(reply?.code), problem);
  }
  return problem;
}

/** All members of the cluster, sorted. */
export function listMembers({ voters, outgoing, learners }: Members): string[] {
  return [...new Set([...voters, ...outgoing, ...learners])].sort();
}

function parseMembers(reply: Body, isConfirmed: boolean): Members {
  const { voters, outgoing, learners, leader, index, match, recovering, unreachable } =
    reply as unknown as Members;
  const members = { voters, outgoing, learners, leader, index, match, isConfirmed };
  return { ...members, ...(recovering && { recovering }), ...(unreachable?.length ? { unreachable } : {}) };
}

/**
 * Membership changes and leadership transfers. A change takes several requests, and each may be lost or temporarily
 * refused. So these functions reconcile in a loop: fetch the members, compare them with the target, and request the
 * next step. They also finish if another operator makes the same change.
 */

export type ChangeOptions = {
  /** The nodes to ask, one after the other; any node by default. */
  readonly nodes?: readonly (string | null)[];
  /** The timeout in milliseconds. */
  readonly deadlineMs?: number;
  /** The pause between two attempts, in milliseconds. */
  readonly pollMs?: number;
  /** Receives a line of progress after each attempt. The same line may repeat. */
  readonly tell?: (text: string) => void;
  /** Cancels the wait at once. */
  readonly signal?: AbortSignal;
};

export type Change = {
  /** Nodes that become voters. They are learners until they have caught up. */
  readonly add?: readonly string[];
  /** Nodes that receive the log but do not vote. */
  readonly learners?: readonly string[];
  readonly remove?: readonly string[];
};

const TIMEOUT = 0;
const UNAVAILABLE = 11;
const PRECONDITION_FAILED = 22;
/** The codes of temporary errors, after which another attempt may succeed. */
const TRANSIENT_CODES: readonly unknown[] = [TIMEOUT, UNAVAILABLE, 13, PRECONDITION_FAILED];

/**
 * Changes the members, and waits until the change is complete.
 * @returns the final members
 * @throws AdminError when the change is impossible, or not complete in time; it may still happen then
 */
export async function changeMembers(
  transport: Transport,
  change: Change,
  options: ChangeOptions = {},
): Promise<Members> {
  const { nodes = [null], tell = () => {} } = options;
  const attempt = createRetryDelay(transport, options, (change.add ?? []).length === 0 ? '' : LEARNERS_STAY);
  for (;;) {
    const members = await readMembers(transport, nodes, change);
    const step = typeof members === 'string' ? members : nextStep(members, change);
    if (typeof members !== 'string' && step === null) return members;
    const problem =
      typeof step === 'string' || step === null ? String(step) : await sendStep(transport, nodes, step);
    if (problem !== null) tell(problem);
    await attempt(problem);
  }
}

/**
 * Makes a voter the leader.
 * @throws AdminError when this is impossible, or does not happen in time; it may still happen then
 */
export async function transferLeadership(
  transport: Transport,
  to: string,
  options: ChangeOptions = {},
): Promise<void> {
  const { nodes = [null], tell = () => {} } = options;
  const attempt = createRetryDelay(transport, options);
  for (;;) {
    const problem = await sendStep(transport, nodes, { type: 'transfer_leadership', to });
    if (problem === null) return;
    tell(problem);
    await attempt(problem);
  }
}

/** Added to the timeout error. A new node is a learner before it votes, and stays one after the timeout. */
const LEARNERS_STAY = '; the new nodes may already be learners: repeat the command, or remove them';

/**
 * Returns a function that waits before the next attempt, and throws after the deadline or a cancellation.
 * @param left what an incomplete change may leave behind, for the error text
 */
function createRetryDelay(
  transport: Transport,
  { deadlineMs = 60_000, pollMs = 100, signal }: ChangeOptions,
  left = '',
) {
  const endMs = transport.nowMs() + deadlineMs;
  return async (problem: string | null): Promise<void> => {
    if (signal?.aborted)
      throw new AdminError(TIMEOUT, 'cancelled before the change was complete; it may still happen');
    if (transport.nowMs() + pollMs > endMs) {
      // Drop "did not happen" from the last error, because an earlier attempt may have been applied.
      const why = problem === null ? '' : ` (${problem.replace(/; the operation did not happen$/, '')})`;
      throw new AdminError(
        TIMEOUT,
        `not complete within ${deadlineMs} ms${why}; the change may still happen${left}`,
      );
    }
    await transport.sleep(pollMs);
  };
}

/**
 * Fetches the members. A node that this change has removed can no longer reach the leader, so its local view is
 * accepted if it shows the completed removal.
 */
async function readMembers(
  transport: Transport,
  nodes: readonly (string | null)[],
  change: Change,
): Promise<Members | string> {
  const members = await fetchMembers(transport, nodes);
  if (typeof members !== 'string') return members;
  const local = await fetchMembers(transport, nodes, true);
  if (typeof local === 'string' || (change.remove ?? []).length === 0) return members;
  return nextStep(local, change) === null ? local : members;
}

/** The next request, a reason to wait, or null when the change is complete. */
function nextStep(members: Members, { add = [], learners = [], remove = [] }: Change): Body | string | null {
  const { voters, outgoing, index } = members;
  if (outgoing.length > 0) {
    return `a change is in progress, from ${list(outgoing)} to ${list(voters)} (index ${index})`;
  }
  const all = listMembers(members);
  const unknown = [...add, ...learners].filter((node) => !all.includes(node));
  if (unknown.length > 0) return { type: 'change_members', learners: unknown, if_index: index };
  const promoted = add.filter((node) => !voters.includes(node));
  const leaving = remove.filter((node) => all.includes(node));
  if (promoted.length === 0 && leaving.length === 0) return null;
  return { type: 'change_members', add: promoted, remove: leaving, if_index: index };
}

/**
 * Sends the request to one node after the other, until one answers.
 * @returns null when the request was granted, otherwise the reason for another attempt
 * @throws AdminError when the error is permanent
 */
async function sendStep(
  transport: Transport,
  nodes: readonly (string | null)[],
  step: Body,
): Promise<string | null> {
  let problem = 'no node answered';
  for (const node of nodes) {
    const reply = await transport.request(node, step);
    if (reply === null) continue;
    if (reply.type === `${step.type}_ok`) return null;
    problem = String(reply.text ?? `unexpected reply of type ${reply.type}`);
    if (!TRANSIENT_CODES.includes(reply.code)) throw new AdminError(Number(reply.code ?? TIMEOUT), problem);
    return problem;
  }
  return problem;
}

function list(nodes: readonly string[]): string {
  return nodes.join(', ');
}
