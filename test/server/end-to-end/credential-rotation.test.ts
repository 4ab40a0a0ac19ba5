import { once } from 'node:events';
import { symlinkSync, writeFileSync } from 'node:fs';
import { type RequestOptions, request } from 'node:https';
import { join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { type Cluster, connect } from '../../../src/client/index.ts';
import { type Authority, createAuthority } from '../../support/certificates.ts';
import { SOAK } from '../../support/more.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { isInstalled } from '../../support/programs.ts';
import { ServedCluster } from '../served-cluster.ts';

/** Three processes run under writes and streams while their CA, their certificates and all tokens are replaced. */

const IDS = ['n1', 'n2', 'n3'];
const GENERATIONS = 5;
/** All generations together last longer than a stream, and than a user's token. */
const GENERATION_MS = 15_000;
const USER_TOKEN_MS = 30_000;
const PATIENT = { timeout: 180_000, interval: 200 };

/** A user's token is `user.EXPIRY`. */
const MODULE = `import { assign, createMachine } from 'xstate';
const add = assign({ count: ({ context }) => context.count + 1 });
export const counter = createMachine({ id: 'counter', context: { count: 0 }, on: { ADD: { actions: add } } });
export const authorize = ({ token, headers }) =>
  token !== null || Date.now() < Number(headers.authorization?.split('.')[1]) || { deny: 'sign in', status: 401 };`;

/** A `fetch` that verifies the node's certificate again for each request. */
function createFetch(getCa: () => string): typeof fetch {
  return async (url, { method, headers, body, signal } = {}) => {
    const sent = request(String(url), {
      method,
      headers,
      signal,
      ca: getCa(),
      agent: false,
    } as RequestOptions);
    const [answer] = await once(sent.on('error', () => {}).end(body), 'response');
    return new Response(Readable.toWeb(answer) as never, {
      status: answer.statusCode,
      headers: answer.headers,
    });
  };
}

/** Records what the streams of a client deliver, and how they end. */
async function follow(client: Cluster, hasKeys: boolean) {
  const ofActor = { counts: [0], error: null as unknown };
  const ofKey = { counts: [] as unknown[], error: null as unknown };
  const ref = await client.actor('counter', 'c').ref();
  ref.subscribe({
    next: ({ context }) => ofActor.counts.push(context.count),
    error: (error) => Object.assign(ofActor, { error }),
  });
  if (!hasKeys) return [ofActor];
  client.watch('count').subscribe({
    next: ({ value = 0 }) => ofKey.counts.push(value),
    error: (error) => Object.assign(ofKey, { error }),
  });
  await expect.poll(() => ofKey.counts, PATIENT).toEqual([0]);
  return [ofActor, ofKey];
}

/** The credential files of the nodes. */
class Rotation {
  trusted = '';
  token = 'token-0';
  readonly #cluster: ServedCluster;

  constructor(cluster: ServedCluster) {
    this.#cluster = cluster;
    this.trusted = this.#issue(createAuthority('generation 0'));
    this.#write('tls-ca', this.trusted);
    this.#write('token-file', `${this.token} admin`);
  }

  listOptions(id: string): readonly string[] {
    return ['tls-cert', 'tls-key', 'tls-ca', 'token-file'].map(
      (name) => `--${name}=${this.#pathOf(id, name)}`,
    );
  }

  /** Follows docs/deploy.md. The previous token stays until the next generation, for requests in flight. */
  async advance(generation: number): Promise<void> {
    const authority = createAuthority(`generation ${generation}`);
    const { ca } = authority('unused');
    this.trusted += ca;
    await this.#reload('tls-cert', () => this.#write('tls-ca', this.trusted));
    await this.#reload('tls-cert', () => this.#issue(authority));
    await this.#reload('tls-cert', () => this.#write('tls-ca', ca));
    this.trusted = ca;
    await this.#reload('token-file', () =>
      this.#write('token-file', `${this.token} admin\ntoken-${generation} admin`),
    );
    this.token = `token-${generation}`;
  }

  /** Changes files, and waits until all nodes use them. Only the first node gets a signal. */
  async #reload(option: string, change: () => void): Promise<void> {
    const count = () => IDS.map((id) => this.#cluster.output(id).split(`reloaded --${option}`).length);
    const expected = count().map((reloads) => reloads + 1);
    change();
    process.kill(this.#cluster.pid('n1')!, 'SIGHUP');
    await expect.poll(count, PATIENT).toEqual(expected);
  }

  /** @returns the certificate of the CA */
  #issue(authority: Authority): string {
    const [ca = ''] = IDS.map((id) => {
      const issued = authority(id);
      writeFileSync(this.#pathOf(id, 'tls-cert'), issued.cert);
      writeFileSync(this.#pathOf(id, 'tls-key'), issued.key);
      return issued.ca;
    });
    return ca;
  }

  #write(option: string, text: string): void {
    for (const id of IDS) writeFileSync(this.#pathOf(id, option), text);
  }

  #pathOf(id: string, option: string): string {
    return join(this.#cluster.directory, `${id}.${option}`);
  }
}

async function listStoreOptions(store: string): Promise<readonly string[]> {
  if (store === 'Raft') return ['--election-timeout-ms=2000'];
  const schema = await newSchema();
  return ['--store', schema.store, `--store-schema=${schema.storeSchema}`, '--lease-ms=20000'];
}

it.runIf(SOAK && isInstalled('openssl')).each(['Raft', ...(hasPostgres ? ['PostgreSQL'] : [])])(
  'on %s, renewed credentials lose no event, and old ones lose their streams',
  { timeout: 900_000 },
  async (store) => {
    const cluster = await ServedCluster.plan(IDS);
    onTestFinished(() => cluster.end());
    const rotation = new Rotation(cluster);
    const module = join(cluster.directory, 'counter.mjs');
    writeFileSync(module, MODULE);
    symlinkSync(resolve('node_modules'), join(cluster.directory, 'node_modules'));
    const options = [`--actors=${module}`, '--step-timeout-ms=30000', ...(await listStoreOptions(store))];
    for (const id of IDS) cluster.run(id, ...options, ...rotation.listOptions(id));
    for (const id of IDS) await expect.poll(() => cluster.output(id), PATIENT).toContain('is ready');
    const urls = cluster.urls.map((url) => url.replace('http', 'https'));
    const fetch = createFetch(() => rotation.trusted);
    const connectWith = (token: string | (() => string)) => {
      const client = connect(urls, { token, fetch, deadlineMs: 120_000, timeoutMs: 20_000 });
      onTestFinished(() => client.close());
      return client;
    };
    const followAll = async (...tokens: (string | (() => string))[]) =>
      (await Promise.all(tokens.map((token) => follow(connectWith(token), store === 'Raft')))).flat();
    const signIn = () => `user.${Date.now() + USER_TOKEN_MS}`;
    const renewed = await followAll(signIn, () => rotation.token);
    const stale = await followAll(signIn(), rotation.token);

    const writer = connectWith(() => rotation.token);
    const written = [0];
    let isRotating = true;
    const write = async () => {
      while (isRotating) {
        await writer.actor('counter', 'c').send({ type: 'ADD' });
        if (store === 'Raft') await writer.put('count', written.length);
        written.push(written.length);
        await sleep(50);
      }
    };
    const rotate = async () => {
      for (let generation = 1; generation <= GENERATIONS; generation++)
        await Promise.all([rotation.advance(generation), sleep(GENERATION_MS)]);
      // The stale tokens have been invalid for at least 45 seconds by now.
      await expect
        .poll(() => stale, { timeout: 30_000 })
        .toMatchObject(stale.map(() => ({ error: { status: 401 } })));
      isRotating = false;
    };
    await Promise.all([write(), rotate()]);

    await expect.poll(() => renewed, PATIENT).toEqual(renewed.map(() => ({ counts: written, error: null })));
    for (const url of urls)
      await expect.poll(async () => (await fetch(`${url}/ready`)).status, PATIENT).toBe(200);
  },
);
