import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { freshSeed } from '../../../src/host/entropy.ts';
import { Prng } from '../../../src/util/prng.ts';
import { etcdOptions } from '../../support/etcd.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { freePorts } from '../../support/ports.ts';
import { isInstalled } from '../../support/programs.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { EtcdClient, type Message } from './etcd-client.ts';
import { KEYS, RandomCalls } from './random-calls.ts';

ignoreStalls();

/** Sends the same random calls to a node and to a real etcd. The soak draws a seed, and `SEED=N` repeats a run. */
const SEED = Number(process.env.SEED ?? (SOAK ? freshSeed() : 804183854));
const ROUNDS = 6 * MORE;
const CALLS_PER_ROUND = 60;
const PATIENCE = { timeout: 60_000 };
/** These differ between any two clusters. */
const IDENTITIES = ['cluster_id', 'member_id', 'raft_term'];

/** One of the two servers. It translates between its revisions and those of etcd, which have no gaps. */
class Side {
  readonly revisions = [0, 1];
  readonly #client: EtcdClient;
  #watches: ReturnType<EtcdClient['open']> | undefined;

  constructor(address: string) {
    this.#client = new EtcdClient(`http://${address}`);
  }

  async send(way: 'call' | 'post', path: string, request: object): Promise<Message> {
    const response = await this.#client[way](path, this.#translate(request));
    const revision = Number(response.header?.revision);
    if (revision > (this.revisions.at(-1) as number)) this.revisions.push(revision);
    response.keys?.sort();
    response.leases?.sort((a: Message, b: Message) => a.ID.localeCompare(b.ID));
    if (response.grantedTTL !== undefined) response.TTL = response.grantedTTL - response.TTL < 1000;
    return this.#normalize(response);
  }

  replaceWatches(): void {
    this.#watches?.cancel();
    this.#watches = this.#client.open('watch');
  }

  async watch(request: object): Promise<void> {
    const stream = this.#watches as ReturnType<EtcdClient['open']>;
    const { length } = stream.responses;
    stream.write({ create_request: this.#translate(request) });
    while (!stream.responses.slice(length).some(({ created }) => created)) await once(stream, 'data');
  }

  /** What each watch has got, whatever the batches were. */
  get watched(): Message {
    const byId: Record<string, Message[]> = {};
    for (const { header, watch_id = '0', events, ...rest } of this.#watches?.responses ?? [])
      byId[watch_id] = [...(byId[watch_id] ?? []), ...(events ?? [rest])];
    return this.#normalize(byId);
  }

  #translate(request: object): object {
    const future = (this.revisions.at(-1) as number) + 1000;
    return JSON.parse(JSON.stringify(request), (name, value) =>
      name.endsWith('revision') ? (this.revisions[value] ?? future) : value,
    );
  }

  #normalize(message: Message): Message {
    return JSON.parse(JSON.stringify(message), (name, value) => {
      if (IDENTITIES.includes(name)) return undefined;
      return name.endsWith('revision') ? this.revisions.indexOf(Number(value)) : value;
    });
  }
}

async function startBoth(): Promise<readonly [ours: Side, theirs: Side]> {
  const [own, http, peer] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`) as [
    string,
    string,
    string,
  ];
  const { directory } = await EmbeddedCluster.start(['n1'], '--etcd', own);
  const member = { name: 'etcd', http, peer };
  const etcd = spawn('etcd', etcdOptions(member, [member], join(directory, 'etcd')), { stdio: 'ignore' });
  onTestFinished(async () => void (etcd.kill('SIGKILL') && (await once(etcd, 'exit'))));
  await expect.poll(async () => (await fetch(`http://${http}/health`)).ok, PATIENCE).toBe(true);
  return [new Side(own), new Side(http)];
}

it.skipIf(!isInstalled('etcd'))(
  `answers random calls and watches as etcd does (seed ${SEED})`,
  { timeout: 180_000 * MORE },
  async () => {
    const sides = await startBoth();
    const [ours, theirs] = sides;
    const prng = new Prng(SEED);
    const calls = new RandomCalls(prng);
    // etcd 3.4 can miss the first event of a watch from a compaction's revision:
    // findings/etcd-watch-misses-a-compacted-deletion.sh.
    const avoidsCompactions = execFileSync('etcd', ['--version']).includes('Version: 3.4');
    const compactions = new Set<unknown>();
    const compare = async (path: string, request: object) => {
      const way = prng.pick(['call', 'call', 'post'] as const);
      const [got, wanted] = await Promise.all(sides.map((side) => side.send(way, path, request)));
      // Some builds of etcd 3.4 have a gateway that maps FAILED_PRECONDITION to 412. That of 3.5 answers 400.
      if (wanted.status === 412) wanted.status = 400;
      expect(got, `${way} ${path} ${JSON.stringify(request)}`).toEqual(wanted);
      calls.revision = theirs.revisions.length - 1;
    };
    for (let round = 0; round < ROUNDS; round += 1) {
      for (const side of sides) side.replaceWatches();
      for (let i = 0; i < CALLS_PER_ROUND; i += 1) {
        const watch = calls.watch();
        const isAvoided = avoidsCompactions && compactions.has((watch as Message).start_revision);
        if (prng.chance(0.15) && !isAvoided) await Promise.all(sides.map((side) => side.watch(watch)));
        await compare(...calls.next());
      }
      // Now each watch gets further events, so one that has missed some cannot pass for a late one.
      await compare('kv/deleterange', { key: KEYS[0], range_end: btoa('\0') });
      for (const key of KEYS) await compare('kv/put', { key });
      await vi.waitFor(() => expect(ours.watched).toEqual(theirs.watched), PATIENCE);
      for (let i = 0; i < 2; i += 1) {
        const revision = calls.recentRevision();
        compactions.add(revision);
        await compare('kv/compaction', { revision });
      }
    }
    const doublyWrong = { key: btoa('missing'), lease: '999', ignore_value: true };
    await compare('kv/put', doublyWrong);
    await compare('kv/txn', { success: [{ request_put: doublyWrong }] });
  },
);
