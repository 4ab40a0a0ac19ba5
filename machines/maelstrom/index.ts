/** What the server uses of this folder. */

export type { ClientRequest, ClientResponse, NodeMessage } from './events.ts';
export { outcomeFields } from './replies.ts';
