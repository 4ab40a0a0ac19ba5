import { type HttpAddress, monotonicMs, requestJson, sleep } from '../../../core/platform/index.ts';
import type { AdminTransport } from '../../../core/replica/index.ts';
import { UsageError } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';

const PATHS: { readonly [type: string]: string } = {
  members: '/members?progress=true',
  change_members: '/members',
  transfer_leadership: '/leader',
};

/**
 * Returns a transport that sends admin requests over HTTP to one node of `actorum serve`, which forwards them to the
 * leader.
 */
export function httpTransport({ url, ...access }: HttpAddress): AdminTransport {
  return {
    nowMs: monotonicMs,
    sleep,
    async request(_to, { type, ...fields }) {
      const isRead = type === 'members';
      const path = `${url}${PATHS[type]}${isRead && fields.local === true ? '&local=true' : ''}`;
      const options = isRead ? access : { ...access, method: 'POST', body: fields };
      const response = await requestJson(path, options).catch(() => null);
      if (response === null || !isFields(response.body)) return null;
      return { outgoing: [], ...response.body, type: response.status === 200 ? `${type}_ok` : 'error' };
    },
  };
}

/**
 * Checks that a node responds at this address, and returns its store.
 * @throws UsageError if it is a worker on PostgreSQL
 * @throws Error if no node responds
 */
export async function identifyStore(address: HttpAddress): Promise<'raft' | 'conflict'> {
  const { status, body } = await requestJson(`${address.url}/health`, address);
  if (!isFields(body) || (status !== 200 && body.code === undefined))
    throw new Error('no node responds at that address');
  if (body.store === 'postgres')
    throw new UsageError(
      `${address.url} is a worker on PostgreSQL, and admin is for the Raft store`,
      `workers join and leave automatically, and GET ${address.url}/members lists them`,
    );
  return body.store === 'conflict' ? 'conflict' : 'raft';
}
