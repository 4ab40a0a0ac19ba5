import { UsageError } from '../../core/util/index.ts';
import { selectPeerCredentials } from '../http/credential-files.ts';
import type { MemberOptions } from '../options/serve-options.ts';
import { readSavedInvitation, saveInvitation } from '../stores/saved-invitation.ts';
import type { Addresses } from '../transport/peer-transport.ts';
import { formatHostAndPort } from '../transport/sockets.ts';
import { openTcp, type TcpOptions, type TcpTransport } from '../transport/tcp.ts';
import { derive } from '../util/live.ts';

/**
 * Opens the TCP transport to the other nodes, and keeps their addresses saved in the data directory.
 * @throws UsageError if the node cannot listen on its peer address
 */
export async function openTransport(
  { dataDir, listen, isAnyPort, members, credentials, formatOption }: MemberOptions,
  peers: Addresses,
  options: Omit<TcpOptions, 'listen' | 'peers' | 'tls'>,
): Promise<TcpTransport> {
  const onAddresses = (addresses: Addresses) =>
    saveInvitation(dataDir, { cluster: options.cluster, addresses }, options.onWarning);
  const known = { ...readSavedInvitation(dataDir)?.addresses, ...peers };
  const address = Object.hasOwn(members, options.id) ? members[options.id] : undefined;
  const open = (listenAddress: string) =>
    openTcp({
      onAddresses,
      ...options,
      listen: listenAddress,
      address,
      tls: derive(credentials, selectPeerCredentials),
      peers: known,
    });
  try {
    return await open(listen).catch((error: Error) => {
      if (!isAnyPort) throw error;
      return open(formatHostAndPort({ host: '127.0.0.1', port: 0 }));
    });
  } catch (error) {
    throw new UsageError(
      `${formatOption('listen')} ${listen}: ${(error as Error).message}`,
      'choose another address',
    );
  }
}

/** Returns the sorted names of the initial members: those of the `cluster` option, or else this node alone. */
export function listMemberNames(members: Addresses, id: string): readonly string[] {
  const names = Object.keys(members);
  return names.length === 0 ? [id] : names.toSorted();
}
