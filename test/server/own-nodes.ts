import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { type Cluster, connect } from '../../src/client/index.ts';
import { type EmbeddedNode, type NodeOptions, startNode } from '../../src/server/index.ts';
import { makeFastFolder } from '../support/fast-folder.ts';
import { SOAK } from '../support/more.ts';
import { onPostgres } from '../support/on-postgres.ts';
import { freePorts } from '../support/ports.ts';
import { borrowSchema, newSchema, sweep } from '../support/postgres.ts';
import { STEP_TIMEOUT_MS } from './in-process.ts';
import { type Answer, askPlainly } from './plain-request.ts';

/** Gives a node a hook that allows everything, if test/server/console/hook.soak.test.ts runs this test. */
export const underHook = (): Pick<NodeOptions, 'authorize'> =>
  /hook\.soak\.test\.ts$/.test(expect.getState().testPath ?? '') ? { authorize: () => true } : {};

/** The store of a single node that a whole file shares. */
export async function sharedStore(dataDir: string): Promise<Omit<NodeOptions, 'actors'>> {
  if (!onPostgres()) return { dataDir, electionTimeoutMs: 8000, stepTimeoutMs: STEP_TIMEOUT_MS };
  const { store, storeSchema } = await newSchema();
  return { store, storeSchema, leaseMs: 20_000, stepTimeoutMs: STEP_TIMEOUT_MS };
}

export type OwnNodes = {
  readonly client: Cluster;
  readonly urls: readonly string[];
  readonly directory: string;
  /** One request to the first node. A body that is no string is sent as JSON. */
  ask(method: string, path: string, body?: unknown, headers?: Record<string, string>): Promise<Answer>;
  /** Makes the store forget the recent steps that it keeps beside the histories. On Raft, a restart must follow. */
  forgetRecentSteps(): Promise<void>;
  /** Stops one node for good. */
  stop(position: number): Promise<void>;
  /** Restarts the leader, or each worker, so that a new owner takes over. With `actors`, it has other code afterwards. */
  restart(actors?: NodeOptions['actors']): Promise<void>;
};

/** The refusals of a worker whose database is slow. `ask` repeats only these, so a test sees every other one. */
const SLOW_DATABASE = /does not respond|has no lease|no worker owns the actor yet|was not committed within/;
const MAX_RETRIES = 5;
const RETRY_MS = 500;

type Database = Pick<NodeOptions, 'store' | 'storeSchema'> & { giveBack?(): void };

/** In the soak, each test of the conformance suite has a new schema, and each worker has its own connections. */
async function chooseDatabase(given: NodeOptions): Promise<Database> {
  if (given.store !== undefined || !onPostgres()) return given;
  return SOAK ? newSchema() : borrowSchema();
}

/** Starts real nodes in this process, until the end of the test. */
export async function ownNodes(
  actors: NodeOptions['actors'],
  count = 1,
  more: NodeOptions = {},
): Promise<OwnNodes> {
  const directory = makeFastFolder('actorum-own-');
  const addresses = (await freePorts(2 * count)).map((port) => `127.0.0.1:${port}`);
  const ids = Array.from({ length: count }, (_, position) => `n${position}`);
  const cluster = Object.fromEntries(ids.map((id, position) => [id, addresses[count + position]!]));
  const { store, storeSchema, giveBack } = await chooseDatabase(more);
  const storeOf = (position: number) =>
    store === undefined
      ? { dataDir: join(directory, `n${position}`), cluster, ...(count === 1 && { electionTimeoutMs: 8000 }) }
      : { store, storeSchema, leaseMs: 20_000 };
  const start = (position: number, code: NodeOptions['actors']) =>
    startNode({
      id: ids[position],
      http: addresses[position],
      logLevel: 'error',
      stopTimeoutMs: 0,
      stepTimeoutMs: STEP_TIMEOUT_MS,
      actors: code,
      ...storeOf(position),
      ...underHook(),
      ...more,
    });
  const nodes: EmbeddedNode[] = await Promise.all(ids.map((_, position) => start(position, actors)));
  const urls = nodes.map(({ url }) => url);
  const client = connect(urls, { deadlineMs: 100_000, timeoutMs: 20_000 });
  onTestFinished(async () => {
    client.close();
    await Promise.all(nodes.map((node) => node.stop()));
    giveBack?.();
    rmSync(directory, { recursive: true, force: true });
  });
  const ask: OwnNodes['ask'] = async (method, path, body, headers = {}) => {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    for (let retries = 0; ; retries += 1) {
      const answer = await askPlainly(urls[0] + path, method, text, headers);
      const isDelayed = onPostgres() && answer.status === 503 && SLOW_DATABASE.test(answer.body.text);
      if (!isDelayed || retries === MAX_RETRIES) return answer;
      await sleep(RETRY_MS);
    }
  };
  return {
    client,
    urls,
    directory,
    ask,
    async forgetRecentSteps() {
      if (store !== undefined) return sweep(storeSchema!);
      // A start replays the log after the latest checkpoint, and a compaction takes one.
      expect(await ask('POST', '/compact', {})).toMatchObject({ status: 200 });
    },
    stop: (position) => nodes[position]!.stop(),
    async restart(code = actors) {
      const { leader } = (await ask('GET', '/members')).body;
      for (const position of store === undefined ? [Math.max(0, ids.indexOf(leader))] : ids.keys()) {
        await nodes[position]?.stop();
        nodes[position] = await start(position, code);
      }
    },
  };
}
