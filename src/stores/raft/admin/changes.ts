/** The interface that the admin functions need: messages to nodes, and time. */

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

/** A request of an operator that failed. The message says why, and whether the change may still happen. */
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
  /** The log index of the entry that made these the members. */
  readonly index: number;
  /** The last log index that each member is known to have. */
  readonly match: { readonly [node: string]: number };
  /** Members that have lost log entries, and do not count until they have them again. */
  readonly recovering?: readonly string[];
  /** Members to which the asked node has no connection. Only `actorum serve` knows that. */
  readonly unreachable?: readonly string[];
  /**
   * True if the leader has reported this, and a majority has confirmed that it leads. Otherwise it is the view of one
   * node.
   */
  readonly isConfirmed: boolean;
};

/** The codes of permanent errors: the node does not support the request, or does not exist. */
const NEVER: readonly unknown[] = [10, 14];

/**
 * Fetches the members from the leader, through these nodes, one after the other until one answers.
 * @param nodes the nodes to ask; null for any node
 * @param local also accepts the view of the asked node, which no leader has confirmed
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
    if (reply?.type === 'members_ok') return membersIn(reply, !local);
    if (typeof reply?.text === 'string') problem = reply.text;
    if (NEVER.includes(reply?.code)) throw new AdminError(Number(reply?.code), problem);
  }
  return problem;
}

/** All members of the cluster, sorted. */
export function everyone({ voters, outgoing, learners }: Members): string[] {
  return [...new Set([...voters, ...outgoing, ...learners])].sort();
}

function membersIn(reply: Body, isConfirmed: boolean): Members {
  const { voters, outgoing, learners, leader, index, match, recovering, unreachable } =
    reply as unknown as Members;
  const members = { voters, outgoing, learners, leader, index, match, isConfirmed };
  return { ...members, ...(recovering && { recovering }), ...(unreachable?.length ? { unreachable } : {}) };
}

/**
 * Complete changes of the members and of the leader. A change consists of short requests, and each of them may be
 * lost or refused for the moment. So these functions repeat: they fetch the members, compare them with the wanted
 * ones, and request the next step. A change that another operator has made also counts.
 */

export type ChangeOptions = {
  /** The nodes to ask, one after the other; any node by default. */
  readonly nodes?: readonly (string | null)[];
  /** The timeout in milliseconds. */
  readonly deadlineMs?: number;
  /** The pause between two attempts, in milliseconds. */
  readonly pollMs?: number;
  /** Called with the progress in one line, often with the same line again. */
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
const NOT_NOW = 11;
const CHANGED_MEANWHILE = 22;
/** The codes of temporary errors, after which another attempt may succeed. */
const TRANSIENT_CODES: readonly unknown[] = [TIMEOUT, NOT_NOW, 13, CHANGED_MEANWHILE];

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
  const attempt = attempts(transport, options, (change.add ?? []).length === 0 ? '' : LEARNERS_STAY);
  for (;;) {
    const members = await readMembers(transport, nodes, change);
    const step = typeof members === 'string' ? members : nextStep(members, change);
    if (typeof members !== 'string' && step === null) return members;
    const problem =
      typeof step === 'string' || step === null ? String(step) : await take(transport, nodes, step);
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
  const attempt = attempts(transport, options);
  for (;;) {
    const problem = await take(transport, nodes, { type: 'transfer_leadership', to });
    if (problem === null) return;
    tell(problem);
    await attempt(problem);
  }
}

/** Added to the timeout error. A new node is a learner before it votes, and stays one after the timeout. */
const LEARNERS_STAY = '; the new nodes may already be learners: repeat the command, or remove them';

/**
 * Returns a function that waits before the next attempt.
 * @param left what an incomplete change may leave behind, for the error text
 */
function attempts(
  transport: Transport,
  { deadlineMs = 60_000, pollMs = 100, signal }: ChangeOptions,
  left = '',
) {
  const endMs = transport.nowMs() + deadlineMs;
  return async (problem: string | null): Promise<void> => {
    if (signal?.aborted)
      throw new AdminError(TIMEOUT, 'cancelled before the change was complete; it may still happen');
    if (transport.nowMs() + pollMs > endMs) {
      // The text is about the last attempt. Earlier ones may have happened.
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
 * Fetches the members. If this change has removed the asked node, no leader confirms its answer. Then its own view
 * counts.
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
  const all = everyone(members);
  const unknown = [...add, ...learners].filter((node) => !all.includes(node));
  if (unknown.length > 0) return { type: 'change_members', learners: unknown, if_index: index };
  const rising = add.filter((node) => !voters.includes(node));
  const leaving = remove.filter((node) => all.includes(node));
  if (rising.length === 0 && leaving.length === 0) return null;
  return { type: 'change_members', add: rising, remove: leaving, if_index: index };
}

/**
 * Sends the request to one node after the other, until one answers.
 * @returns null when the request was granted, otherwise the reason for another attempt
 * @throws AdminError when the error is permanent
 */
async function take(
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
