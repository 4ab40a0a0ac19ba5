import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { isMessage, type Message, type MessageInitShape } from '@bufbuild/protobuf';
import type { AuditCaller, AuditEntry } from '../http/audit-log.ts';
import * as pb from './rpc_pb.ts';

export function identifyClient(socket: Socket | undefined): AuditCaller {
  const certificate = socket instanceof TLSSocket ? socket.getPeerX509Certificate()?.subject : undefined;
  return { client: socket?.remoteAddress, certificate };
}

/**
 * Lists the deletions of a prefix or another range in a request.
 * @param response limits them to the branches that a transaction has taken
 */
export function listRangeDeletions(request: Message | undefined, response?: object): readonly AuditEntry[] {
  if (isMessage(request, pb.DeleteRangeRequestSchema) && request.rangeEnd.length > 0)
    return [{ action: 'kv.deletePrefix', key: toText(request.key), rangeEnd: toText(request.rangeEnd) }];
  if (!isMessage(request, pb.TxnRequestSchema)) return [];
  if (response === undefined)
    return [...request.success, ...request.failure].flatMap((op) => listRangeDeletions(op.request.value));
  const { succeeded, responses } = response as MessageInitShape<typeof pb.TxnResponseSchema>;
  return (succeeded ? request.success : request.failure).flatMap((op, position) =>
    listRangeDeletions(op.request.value, responses?.[position]?.response?.value),
  );
}

function toText(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
