import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { type ConnectionOptions, connect, type Msg, type NatsConnection } from '@nats-io/transport-node';
import { packageVersion } from '../../../host/package.ts';
import { NATS_RULE, natsTls, readNatsAddress } from '../../../transport/nats-address.ts';
import { cut } from '../../../transport/parts.ts';
import { messageOf } from '../../../util/format.ts';
import { UsageError } from '../../../util/usage.ts';

/**
 * The messages between `actorum sim --workers` and the processes of `actorum worker`:
 *
 *     actorum.sim.who          asks for all workers; the payload is the build of the run
 *     actorum.sim.here         each worker, when it starts and when it is asked: `Introduction`
 *     actorum.sim.seeds.BUILD  a task, for one free process. The answers are a series of `Answer`.
 */
export const WHO = 'actorum.sim.who';
export const HERE = 'actorum.sim.here';
export const SEEDS = 'actorum.sim.seeds';
/** Free processes form this queue group, so each task reaches one of them. */
export const QUEUE = 'workers';

export type Introduction = { readonly build: string; readonly machine: string; readonly processes: number };

/**
 * - `working`: the process has the task. Sent at once, and then every second.
 * - `result`: it is finished. `crashed`: the process has ended during the task.
 * - `returned`: the worker stops, and another one must do the task.
 */
export type Answer =
  | { readonly type: 'working' | 'returned' | 'crashed' }
  | { readonly type: 'result'; readonly result: unknown };

/** How often a process says that it is still working. */
export const WORKING_MS = 1000;

/**
 * Names the code that simulates. Other code may give other results for the same seed, also within a version.
 * @returns such as `0.1.0-3f2a90c1`
 */
export function ownBuild(): string {
  const bundle = new URL('./cli-sim.js', import.meta.url);
  // The bundle names its chunks by their contents.
  const text = existsSync(bundle) ? readFileSync(bundle) : 'sources';
  return `${packageVersion()}-${createHash('sha256').update(text).digest('hex').slice(0, 8)}`;
}

/** @throws UsageError if the address is malformed, or no server answers there */
export async function connectTo(url: string, name: string): Promise<NatsConnection> {
  const address = readNatsAddress(url);
  if (address === null) {
    throw new UsageError(`"${url}" is not the address of a NATS server`, `write ${NATS_RULE}`);
  }
  const { servers, needsTls, ...login } = address;
  const options: ConnectionOptions = {
    name,
    servers: [...servers],
    ...login,
    ...natsTls(null, needsTls),
    maxReconnectAttempts: -1,
    reconnectTimeWait: 200,
    pingInterval: 5000,
  };
  try {
    return await connect(options);
  } catch (error) {
    const reason = messageOf(error);
    throw new UsageError(
      `no connection to NATS at ${servers.join(', ')}: ${reason}`,
      'start a server with "nats-server", or check the address',
    );
  }
}

/** Publishes JSON, in several messages if the server accepts no longer ones. */
export function publish(connection: NatsConnection, subject: string, value: unknown, reply?: string): void {
  const limitBytes = connection.info?.max_payload ?? 1024 * 1024;
  for (const part of cut(Buffer.from(JSON.stringify(value)), limitBytes, 1)) {
    connection.publish(subject, part, reply === undefined ? {} : { reply });
  }
}

/** Whether the NATS server reports that a subject has no subscriber. */
export function isUndelivered({ headers, data }: Msg): boolean {
  return data.length === 0 && headers?.code === 503;
}
