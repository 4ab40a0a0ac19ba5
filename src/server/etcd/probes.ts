import type { MessageInitShape as Init } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { firstValueFrom } from 'rxjs';
import { RpcError } from './errors.ts';
import type { EtcdMember } from './member.ts';
import * as pb from './rpc_pb.ts';
import type { ResponseStream } from './stream.ts';

/** The health checks of etcd's client port: three HTTP paths, and gRPC's health service. */

const { SERVING, NOT_SERVING, SERVICE_UNKNOWN } = pb.HealthCheckResponse_ServingStatus;

type ProbeResponse = { readonly code: 200 | 503; readonly type: string; readonly text: string };
type Probe = (member: EtcdMember, query: URLSearchParams) => Promise<ProbeResponse>;

export const PROBES: ReadonlyMap<string, Probe> = new Map<string, Probe>([
  ['/health', probeHealth],
  ['/livez', async ({ node }) => formatCheck(node.status().failure)],
  ['/readyz', async (member) => formatCheck(await attemptRead(member))],
]);

async function probeHealth(member: EtcdMember, query: URLSearchParams): Promise<ProbeResponse> {
  const { node } = member;
  let reason = node.status().failure;
  if (node.isFull && !query.getAll('exclude').includes('NOSPACE')) reason ??= 'ALARM NOSPACE';
  // Older liveness probes set this parameter, so it must pass during an election or a restore.
  if (query.get('serializable') !== 'true') reason ??= await attemptRead(member);
  const text = JSON.stringify({ health: String(reason === null), reason: reason ?? '' });
  return { code: reason === null ? 200 : 503, type: 'application/json', text };
}

/** Returns why a linearizable read fails, or null. */
async function attemptRead(member: EtcdMember): Promise<string | null> {
  if (member.node.status().leader === null) return 'RAFT NO LEADER';
  return member.awaitReadable(false).then(
    () => null,
    (error: Error) => `RANGE ERROR:${error.message}`,
  );
}

function formatCheck(problem: string | null): ProbeResponse {
  return {
    code: problem === null ? 200 : 503,
    type: 'text/plain; charset=utf-8',
    text: `${problem ?? 'ok'}\n`,
  };
}

/** As in etcd, only the server as a whole has a status, which does not depend on a leader. */
export async function checkHealth({ node }: EtcdMember, { service }: pb.HealthCheckRequest) {
  if (service !== '') throw new RpcError(status.NOT_FOUND, 'unknown service');
  return { status: node.status().failure === null ? SERVING : NOT_SERVING };
}

/** Sends one status. A node that stops, stalls or is removed ends the stream. */
export async function watchHealth(
  member: EtcdMember,
  request: pb.HealthCheckRequest,
  responses: ResponseStream<Init<typeof pb.HealthCheckResponseSchema>>,
) {
  responses.send(request.service === '' ? await checkHealth(member, request) : { status: SERVICE_UNKNOWN });
  await firstValueFrom(responses.ended);
}
