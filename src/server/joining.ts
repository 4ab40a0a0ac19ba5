import { type JsonRequest, requestJson } from '../host/request-json.ts';
import { type Change, changeMembers, everyone, fetchMembers } from '../maelstrom/admin/changes.ts';
import { httpTransport } from '../maelstrom/admin/http-transport.ts';
import { isFields } from '../protocol/values.ts';
import type { Addresses } from '../transport/peer-transport.ts';
import { UsageError } from '../util/usage.ts';
import type { NameOf } from './options.ts';
import type { Invitation } from './served-node.ts';

/** How a node becomes a member of a running cluster: it asks any member for the addresses, and then to be added. */

type Access = Pick<JsonRequest, 'token' | 'ca'>;

/**
 * Learns the addresses of all members.
 * @throws UsageError when no node of a cluster answers at this address
 */
export async function fetchInvitation(url: string, access: Access, nameOf: NameOf): Promise<Invitation> {
  const join = `${nameOf('join')} ${url}`;
  const { status, body } = await requestJson(`${url}/peers`, access).catch((error: Error) => {
    throw new UsageError(`${join}: ${error.message}`, 'name the HTTP address of a running member');
  });
  if (status === 200 && isFields(body) && isFields(body.addresses) && typeof body.cluster === 'string') {
    return { cluster: body.cluster, addresses: body.addresses as Addresses };
  }
  if (status === 401 || status === 403) {
    throw new UsageError(
      `${join} needs an admin token`,
      `the first admin token in ${nameOf('tokenFile')} must be one of the cluster`,
    );
  }
  const text = isFields(body) ? String(body.text) : 'no node of actorum answers there';
  throw new UsageError(`${join}: ${text}`, 'name the HTTP address of a running member');
}

/**
 * Makes a node a learner, waits until it has caught up, and makes it a voter.
 * @param wasAdded the node has entries of the log, so the cluster has added it before
 * @throws Error if an operator has removed the node since then
 */
export async function joinCluster(
  url: string,
  id: string,
  access: Access,
  tell: (text: string) => void,
  wasAdded: boolean,
): Promise<unknown> {
  const transport = httpTransport({ url, ...access });
  while (wasAdded) {
    const members = await fetchMembers(transport);
    if (typeof members === 'string') {
      tell(`joining through ${url}: ${members}; trying again`);
      await transport.sleep(5000);
    } else if (everyone(members).includes(id)) break;
    else
      throw new Error(
        `${id} was removed; stop it, or add it again: npx actorum admin add ${id} --via ${url}`,
      );
  }
  const change: Change = { add: [id] };
  return changeMembers(transport, change, { deadlineMs: 24 * 60 * 60 * 1000, tell });
}
