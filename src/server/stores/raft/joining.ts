import { type JsonRequest, requestJson } from '../../../core/platform/index.ts';
import {
  type AdminTransport,
  changeMembers,
  fetchMembers,
  listMembers,
} from '../../../core/replica/index.ts';
import { UsageError } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { atHost } from '../../transport/address-exchange.ts';
import type { Invitation } from '../saved-invitation.ts';

/**
 * Joins a new node to a running cluster. The node fetches the peer addresses from any member, then asks to be added.
 */

type Access = Pick<JsonRequest, 'token' | 'ca' | 'signal'>;

/**
 * Fetches the cluster name and the peer addresses from the member at `url`.
 * @param formatOption returns the user-facing name of an option, for error messages
 * @throws UsageError if no cluster member responds at `url`, or the token is rejected
 */
export async function fetchInvitation(
  url: string,
  access: Access,
  formatOption: (option: 'join' | 'tokenFile') => string,
): Promise<Invitation> {
  const join = `${formatOption('join')} ${url}`;
  const { status, body } = await requestJson(`${url}/peers`, access).catch((error: Error) => {
    throw new UsageError(`${join}: ${error.message}`, 'pass the HTTP address of a running member');
  });
  if (status === 200 && isFields(body) && isFields(body.addresses) && typeof body.cluster === 'string') {
    // A member that listens on all interfaces does not know its own host.
    const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
    const pairs = Object.entries(body.addresses).map(([name, address]) => [
      name,
      atHost(String(address), host),
    ]);
    return { ...(body as Invitation), addresses: Object.fromEntries(pairs) };
  }
  if (status === 401 || status === 403) {
    throw new UsageError(
      `${join} needs an admin token`,
      `the first admin token in ${formatOption('tokenFile')} must be valid in that cluster`,
    );
  }
  const text = isFields(body) ? String(body.text) : 'no Actorum node responds at that address';
  throw new UsageError(`${join}: ${text}`, 'pass the HTTP address of a running member');
}

/** Thrown when requests sent to the `--join` address have not reached a leader for `RESPONSE_MS`. */
export class NoResponse extends Error {}

export type JoinOptions = {
  readonly id: string;
  /** True if the node already has log entries, which means that the cluster has added it before. */
  readonly wasAdded: boolean;
  readonly tell: (text: string) => void;
  /** Cancels the join. The node aborts this signal when it shuts down. */
  readonly signal: AbortSignal;
};

/**
 * How long a joining node waits for a response from a leader before giving up. This must be longer than a node restart
 * or an election takes.
 */
const RESPONSE_MS = 30_000;
/**
 * The timeout for a joining node to catch up with the leader. It is generous because the snapshot may be very large.
 */
const CATCH_UP_MS = 24 * 60 * 60 * 1000;
/** The interval at which a joining node logs why it is not a voter yet. */
const PROGRESS_MS = 5000;

/**
 * Adds a node to the cluster as a learner, waits for it to catch up, and promotes it to a voter.
 * @throws NoResponse if requests to `url` do not reach a leader for 30 seconds
 * @throws Error if an operator has removed the node from the cluster
 */
export async function joinCluster(
  url: string,
  http: AdminTransport,
  { id, wasAdded, tell, signal }: JoinOptions,
): Promise<void> {
  let respondedMs = http.nowMs();
  const transport: AdminTransport = {
    ...http,
    async request(to, body) {
      signal.throwIfAborted();
      const reply = await http.request(to, body);
      if (reply?.type === 'members_ok' && body.local !== true) respondedMs = http.nowMs();
      if (http.nowMs() - respondedMs < RESPONSE_MS) return reply;
      const advice = 'start the node again with the address of a running member';
      throw new NoResponse(`no leader has responded there for ${RESPONSE_MS / 1000} s; ${advice}`);
    },
  };
  while (wasAdded) {
    const members = await fetchMembers(transport);
    if (typeof members === 'string') {
      tell(`joining through ${url}: ${members}; trying again`);
      await transport.sleep(1000);
    } else if (listMembers(members).includes(id)) break;
    else
      throw new Error(
        `${id} was removed; stop it, or add it again: npx actorum admin add ${id} --via ${url}`,
      );
  }
  let toldMs = Number.NEGATIVE_INFINITY;
  const tellProgress = (text: string) => {
    if (http.nowMs() - toldMs < PROGRESS_MS) return;
    toldMs = http.nowMs();
    tell(text);
  };
  await changeMembers(transport, { add: [id] }, { deadlineMs: CATCH_UP_MS, tell: tellProgress });
}
