/** What `actorum node` loads only for `--protocol`. */

export { loadProtocol } from './load.ts';
export { ProtocolReplica } from './replica.ts';
