import { pause } from '../../../core/platform/index.ts';
import type { TcpTransport } from '../../transport/tcp.ts';
import type { Invitation } from '../saved-invitation.ts';
import type { ServedNode } from './served-node.ts';

/** The interval between two questions for addresses. It is also the time that the resulting handshakes may take. */
const ASKING_MS = 2000;

type RediscoveryDependencies = {
  readonly node: Pick<ServedNode, 'peers' | 'status'>;
  readonly transport: Pick<TcpTransport, 'introduce'>;
  /** Asks the member that `--join` names for the addresses that it knows. */
  fetchInvitation(): Promise<Invitation>;
  warn(text: string): void;
  readonly signal: AbortSignal;
};

/**
 * Finds members that have moved, until the signal aborts. A node that restarts at a new address tells the others, but
 * only if it knows where they are. So while a member is unreachable, this node asks for the addresses again.
 */
export async function rediscoverMembers({
  node,
  transport,
  fetchInvitation,
  warn,
  signal,
}: RediscoveryDependencies): Promise<void> {
  let warned = '';
  for (; !signal.aborted && node.status().failure === null; await pause(ASKING_MS)) {
    const { leader } = node.status();
    if (leader !== null && node.peers().every(({ isConnected }) => isConnected)) continue;
    try {
      const { addresses } = await fetchInvitation();
      if (!signal.aborted) transport.introduce(addresses);
    } catch (error) {
      const { message } = error as Error;
      // With a leader, the node that does not respond is probably the unreachable member, which the log names already.
      if (signal.aborted || node.status().leader !== null || message === warned) continue;
      warned = message;
      warn(`could not ask for the addresses of the members, and will try again: ${message}`);
    }
  }
}
