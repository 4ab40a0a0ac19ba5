/** The body of an admin request or reply. Which fields it has depends on `type`. */
export type AdminBody = { readonly type: string; readonly [name: string]: unknown };

export type AdminTransport = {
  /**
   * Sends a request and waits for the reply.
   * @param to the id of the destination node, or null for any node
   * @returns the reply body, or null if the request timed out or the node does not exist
   * @throws AdminError if the connection is closed
   */
  request(to: string | null, body: AdminBody): Promise<AdminBody | null>;
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  sleep(ms: number): Promise<void>;
};

/**
 * The error thrown when an admin operation fails. Its message gives the reason, and says if the operation may still
 * take effect.
 */
export class AdminError extends Error {
  override readonly name = 'AdminError';
  /** The code of the last error reply (docs/protocol.md); 0 when there was none. */
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

/** A cluster's membership, as one node reports it in reply to a `members` request. */

export type Members = {
  readonly voters: readonly string[];
  /** The old voter set during a joint-consensus membership change. Empty at all other times. */
  readonly outgoing: readonly string[];
  readonly learners: readonly string[];
  readonly leader: string | null;
  /** The log index of the entry that set this membership. */
  readonly index: number;
  /** The highest log index known to be replicated on each member, by node id. */
  readonly match: { readonly [node: string]: number };
  /** Members that have lost log entries. They do not count towards a quorum until they have caught up. */
  readonly recovering?: readonly string[];
  /** Members to which the queried node has no connection. Only `actorum serve` reports this. */
  readonly unreachable?: readonly string[];
  /**
   * True if this membership was reported by a leader after confirming its leadership with a quorum. False if it is one
   * node's local view, which may be stale.
   */
  readonly isConfirmed: boolean;
};

/** The error codes that a retry cannot fix: not supported (10), and aborted (14). */
const PERMANENT_CODES: readonly unknown[] = [10, 14];

/**
 * Fetches the membership from the leader, trying the given nodes in order until one succeeds.
 * @param nodes the nodes to ask; a null element means any node
 * @param isLocal if true, fetch the queried node's local view instead, which may be stale
 * @returns the membership, or the last error message if every node failed
 * @throws AdminError if a node returns a non-retryable error
 */
export async function fetchMembers(
  transport: AdminTransport,
  nodes: readonly (string | null)[] = [null],
  isLocal = false,
): Promise<Members | string> {
  let problem = 'no node responded';
  for (const node of nodes) {
    const reply = await transport.request(
      node,
      isLocal ? { type: 'members', local: isLocal } : { type: 'members' },
    );
    if (reply?.type === 'members_ok') return parseMembers(reply, !isLocal);
    if (typeof reply?.text === 'string') problem = reply.text;
    if (PERMANENT_CODES.includes(reply?.code)) throw new AdminError(Number(reply?.code), problem);
  }
  return problem;
}

/** Returns the sorted ids of all voters and learners. */
export function listMembers({ voters, outgoing, learners }: Members): string[] {
  return [...new Set([...voters, ...outgoing, ...learners])].sort();
}

function parseMembers(reply: AdminBody, isConfirmed: boolean): Members {
  const { voters, outgoing, learners, leader, index, match, recovering, unreachable } =
    reply as unknown as Members;
  const members = { voters, outgoing, learners, leader, index, match, isConfirmed };
  return { ...members, ...(recovering && { recovering }), ...(unreachable?.length ? { unreachable } : {}) };
}

/**
 * The options of `changeMembers` and `transferLeadership`.
 *
 * A membership change takes several requests, any of which may be lost or temporarily rejected. It therefore runs as a
 * reconciliation loop: fetch the membership, compare it with the target, and request the next step. The loop also ends
 * if another operator makes the same change.
 */

export type ChangeOptions = {
  /** The nodes to send requests to, tried in order. By default, any node is used. */
  readonly nodes?: readonly (string | null)[];
  /** The timeout for the whole operation, including retries, in milliseconds. */
  readonly deadlineMs?: number;
  /** The pause between two attempts, in milliseconds. */
  readonly pollMs?: number;
  /** Called with a progress message whenever the operation has to wait or retry. The same message may be repeated. */
  readonly tell?: (text: string) => void;
  /** Aborting this signal stops further attempts. A change that was already requested may still take effect. */
  readonly signal?: AbortSignal;
};

export type MembershipChange = {
  /** The nodes to add as voters. Each joins as a learner, and is promoted once it has caught up with the log. */
  readonly add?: readonly string[];
  /** The nodes to add as learners, which replicate the log but do not vote. */
  readonly learners?: readonly string[];
  readonly remove?: readonly string[];
};

const TIMEOUT = 0;
const UNAVAILABLE = 11;
const CRASH = 13;
const PRECONDITION_FAILED = 22;
/** The codes of temporary errors which guarantee that the request has no effect. */
const REFUSAL_CODES: readonly unknown[] = [UNAVAILABLE, PRECONDITION_FAILED];
/** The codes of all temporary errors, after which another attempt may succeed. */
const TRANSIENT_CODES: readonly unknown[] = [...REFUSAL_CODES, TIMEOUT, CRASH];

/**
 * Applies a membership change and waits for it to complete.
 * @returns the resulting membership
 * @throws AdminError if the change is rejected or times out. Its message says whether it may still take effect
 */
export async function changeMembers(
  transport: AdminTransport,
  change: MembershipChange,
  options: ChangeOptions = {},
): Promise<Members> {
  const retryLoop = new RetryLoop(transport, options);
  for (;;) {
    const members = await readMembers(transport, options.nodes ?? [null], change);
    if (typeof members === 'string') {
      await retryLoop.pause(members);
      continue;
    }
    const step = nextStep(members, change);
    if (step === null) return members;
    await retryLoop.pause(typeof step === 'string' ? step : await retryLoop.send(step));
  }
}

/**
 * Transfers leadership to the voter `to`.
 * @throws AdminError if the transfer is rejected or times out. Its message says whether it may still take effect
 */
export async function transferLeadership(
  transport: AdminTransport,
  to: string,
  options: ChangeOptions = {},
): Promise<void> {
  const retryLoop = new RetryLoop(transport, options);
  for (;;) {
    const problem = await retryLoop.send({ type: 'transfer_leadership', to });
    if (problem === null) return;
    await retryLoop.pause(problem);
  }
}

/** Sends the requests of one operation until its deadline, and tracks what they may have changed. */
class RetryLoop {
  readonly #transport: AdminTransport;
  readonly #options: ChangeOptions;
  readonly #startMs: number;
  /** The requests that were accepted, or whose outcome is unknown. */
  readonly #possiblyAppliedRequests: AdminBody[] = [];

  constructor(transport: AdminTransport, options: ChangeOptions) {
    this.#transport = transport;
    this.#options = options;
    this.#startMs = transport.nowMs();
  }

  /**
   * Sends a request to each node in turn until one replies.
   * @returns null on success, or an error message if the request should be retried
   * @throws AdminError if the error is not retryable
   */
  async send(step: AdminBody): Promise<string | null> {
    for (const node of this.#options.nodes ?? [null]) {
      const reply = await this.#transport.request(node, step);
      if (!REFUSAL_CODES.includes(reply?.code)) this.#possiblyAppliedRequests.push(step);
      if (reply === null) continue;
      if (reply.type === `${step.type}_ok`) return null;
      const problem = String(reply.text ?? `unexpected reply of type ${reply.type}`);
      if (TRANSIENT_CODES.includes(reply.code)) return problem;
      throw new AdminError(Number(reply.code ?? TIMEOUT), problem);
    }
    return 'no node responded';
  }

  /**
   * Reports the problem, and waits until the next attempt.
   * @throws AdminError if the operation has timed out or was cancelled
   */
  async pause(problem: string | null): Promise<void> {
    const { deadlineMs = 60_000, pollMs = 100, signal, tell } = this.#options;
    if (problem !== null) tell?.(problem);
    if (signal?.aborted) throw this.#createGiveUpError('cancelled before the change was complete');
    if (this.#transport.nowMs() + pollMs > this.#startMs + deadlineMs) {
      // Remove the node's "did not happen" from the message. It covers only the last attempt, and an earlier attempt
      // may have taken effect.
      const lastProblem =
        problem === null ? '' : ` (${problem.replace(/; the operation did not happen$/, '')})`;
      throw this.#createGiveUpError(`not complete within ${deadlineMs} ms${lastProblem}`);
    }
    await this.#transport.sleep(pollMs);
  }

  #createGiveUpError(reason: string): AdminError {
    if (this.#possiblyAppliedRequests.length === 0)
      return new AdminError(UNAVAILABLE, `${reason}; this command has changed nothing`);
    const addsLearners = (step: AdminBody) => 'learners' in step;
    const parts = [reason];
    if (!this.#possiblyAppliedRequests.every(addsLearners)) parts.push('the change may still happen');
    if (this.#possiblyAppliedRequests.some(addsLearners))
      parts.push('the new nodes may already be learners: repeat the command, or remove them');
    return new AdminError(TIMEOUT, parts.join('; '));
  }
}

/**
 * Fetches the membership from the leader to check the progress of `change`. If no leader responds, the queried node may
 * itself have been removed, since a removed node cannot reach the leader. That node's local view is then returned
 * instead, provided that it shows the removal as complete.
 */
async function readMembers(
  transport: AdminTransport,
  nodes: readonly (string | null)[],
  change: MembershipChange,
): Promise<Members | string> {
  const members = await fetchMembers(transport, nodes);
  if (typeof members !== 'string') return members;
  const localView = await fetchMembers(transport, nodes, true);
  if (typeof localView === 'string' || (change.remove ?? []).length === 0) return members;
  return nextStep(localView, change) === null ? localView : members;
}

/**
 * Returns the next request needed to complete a membership change. Returns a message instead if the caller must wait,
 * or null if the change is complete.
 */
function nextStep(
  members: Members,
  { add = [], learners = [], remove = [] }: MembershipChange,
): AdminBody | string | null {
  const { voters, outgoing, index } = members;
  if (outgoing.length > 0) {
    return `a change is in progress, from ${outgoing.join(', ')} to ${voters.join(', ')} (index ${index})`;
  }
  const allMembers = listMembers(members);
  const newNodes = [...add, ...learners].filter((node) => !allMembers.includes(node));
  if (newNodes.length > 0) return { type: 'change_members', learners: newNodes, if_index: index };
  const promotedNodes = add.filter((node) => !voters.includes(node));
  const leavingNodes = remove.filter((node) => allMembers.includes(node));
  if (promotedNodes.length === 0 && leavingNodes.length === 0) return null;
  return { type: 'change_members', add: promotedNodes, remove: leavingNodes, if_index: index };
}
