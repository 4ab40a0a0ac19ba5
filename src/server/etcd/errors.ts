import { status } from '@grpc/grpc-js';
import { ERROR } from '../../../machines/error-codes.ts';
import type { StoreResponse } from '../actors/actor-service.ts';

/** An error with a gRPC status code. */
export class RpcError extends Error {
  readonly code: status;

  constructor(code: status, message: string) {
    super(message);
    this.code = code;
  }
}

/** Clients recognise these errors by their exact text. */
const ERRORS = {
  authDisabled: [status.FAILED_PRECONDITION, 'authentication is not enabled'],
  compacted: [status.OUT_OF_RANGE, 'mvcc: required revision has been compacted'],
  diskFull: [status.RESOURCE_EXHAUSTED, 'mvcc: database space exceeded'],
  duplicateKey: [status.INVALID_ARGUMENT, 'duplicate key given in txn request'],
  emptyKey: [status.INVALID_ARGUMENT, 'key is not provided'],
  futureRevision: [status.OUT_OF_RANGE, 'mvcc: required revision is a future revision'],
  invalidSort: [status.INVALID_ARGUMENT, 'invalid sort option'],
  keyNotFound: [status.INVALID_ARGUMENT, 'key not found'],
  leaseExists: [status.FAILED_PRECONDITION, 'lease already exists'],
  leaseNotFound: [status.NOT_FOUND, 'requested lease not found'],
  leaseProvided: [status.INVALID_ARGUMENT, 'lease is provided'],
  noLeader: [status.UNAVAILABLE, 'no leader'],
  requestTooLarge: [status.INVALID_ARGUMENT, 'request is too large'],
  stopped: [status.UNAVAILABLE, 'server stopped'],
  timeout: [status.UNAVAILABLE, 'request timed out'],
  tooManyOperations: [status.INVALID_ARGUMENT, 'too many operations in txn request'],
  tooManyRequests: [status.RESOURCE_EXHAUSTED, 'too many requests'],
  ttlTooLarge: [status.OUT_OF_RANGE, 'too large lease TTL'],
  valueProvided: [status.INVALID_ARGUMENT, 'value is provided'],
} as const;

export function etcdError(name: keyof typeof ERRORS): RpcError {
  const [code, text] = ERRORS[name];
  return new RpcError(code, `etcdserver: ${text}`);
}

/** Converts the outcome of a failed operation. */
export function toRpcError(outcome: StoreResponse['outcome']): RpcError {
  if (outcome.type !== 'error') return new RpcError(status.INTERNAL, `unexpected outcome ${outcome.type}`);
  const { reason, code, text } = outcome;
  if (reason === 'tooLarge' || reason === 'noRoomToDelete')
    return new RpcError(status.RESOURCE_EXHAUSTED, text);
  if (reason !== undefined) return etcdError(reason);
  if (outcome.isBusy) return etcdError('tooManyRequests');
  return code === ERROR.timeout ? etcdError('timeout') : new RpcError(status.UNAVAILABLE, text);
}

/** The calls of etcd that a node does not serve: their gRPC methods, their gateway paths, and what replaces them. */
export const UNSERVED = [
  {
    service: 'etcdserverpb.Cluster',
    methods: ['MemberAdd', 'MemberRemove', 'MemberUpdate', 'MemberPromote'],
    path: 'cluster/',
    instead: '"actorum serve --join" and "actorum admin"',
  },
  maintenance(['Snapshot'], 'snapshot', '"actorum backup"'),
  maintenance(['Defragment'], 'defragment', '"actorum admin compact"'),
  maintenance(['MoveLeader'], 'transfer-leadership', '"actorum admin transfer"'),
  maintenance(
    ['Hash', 'HashKV'],
    'hash',
    'the automatic scrub, in which the members compare hashes of their states',
  ),
  maintenance(['Downgrade'], 'downgrade', '"actorum backup" and "actorum restore"'),
  {
    service: 'etcdserverpb.Auth',
    methods: [
      ...['Enable', 'Disable', 'Status'].map((verb) => `Auth${verb}`),
      ...['Add', 'Get', 'List', 'Delete', 'ChangePassword', 'GrantRole', 'RevokeRole'].map(
        (verb) => `User${verb}`,
      ),
      ...['Add', 'Get', 'List', 'Delete', 'GrantPermission', 'RevokePermission'].map((verb) => `Role${verb}`),
    ],
    path: 'auth/',
    instead: 'client certificates (--etcd-client-ca)',
  },
] as const;

function maintenance(methods: readonly string[], path: string, instead: string) {
  return { service: 'etcdserverpb.Maintenance', methods, path: `maintenance/${path}`, instead };
}

export function unimplemented(call: string, instead: string): RpcError {
  return new RpcError(status.UNIMPLEMENTED, `actorum does not serve ${call}; use ${instead}`);
}
