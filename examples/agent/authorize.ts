import type { AccessRequest, Authorize } from 'actorum/node';

export type User = { name: string; isStaff: boolean };

/**
 * Lets customers talk in their own conversations, whose ids are `NAME/…`. Only staff decides on a refund.
 * @param findUser looks up the session of a request. It returns null if the client has not signed in
 */
export function createAuthorize(
  findUser: (headers: AccessRequest['headers']) => Promise<User | null>,
): Authorize {
  return async ({ headers, action, type, id, event }) => {
    const user = await findUser(headers);
    if (user === null) return { deny: 'sign in first', status: 401 };
    if (type !== 'agent' || !(user.isStaff || id?.startsWith(`${user.name}/`))) return false;
    const events = user.isStaff ? ['APPROVE', 'DENY'] : ['ASK', 'STOP'];
    if (action === 'send') return events.includes(event?.type ?? '') && { user: user.name };
    return ['create', 'read', 'history'].includes(action) && { user: user.name };
  };
}
