import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { HERE, WHO } from '../../../../src/testing/simulator/remote/subjects.ts';
import { BUNDLE } from '../../../end-to-end/node-process.ts';
import { SOAK, soakOnly } from '../../../support/more.ts';
import { hasNats, type NatsServer, startNats } from '../../../support/nats-server.ts';

/** The nodes of these compare so seldom that they do not agree in time: seeds 26 and 27 pass, 28 fails. */
const FAILING = [
  '--workload',
  'lww-kv',
  '--gossip-interval-ms',
  '60000',
  '--time-limit',
  '1',
  '--seed',
  '26',
];
const PASSING = ['--seed', '3', '--time-limit', '1', '--json'];

describe.skipIf(!hasNats)('actorum worker', () => {
  let server: NatsServer;
  let observer: NatsConnection;
  const children: ChildProcess[] = [];

  beforeAll(async () => {
    server = await startNats();
    observer = await connect({ servers: server.address });
  });
  afterEach(() => {
    for (const child of children.splice(0)) child.kill('SIGKILL');
  });
  afterAll(async () => {
    await observer?.close();
    await server?.kill();
  });

  function start(...args: readonly string[]): ChildProcess {
    const child = spawn(process.execPath, [BUNDLE, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
    children.push(child);
    return child;
  }

  /** Starts a worker, and waits until it has introduced itself. */
  async function startWorker(jobs = 2): Promise<ChildProcess> {
    const introduced = new Promise((resolve) => {
      observer.subscribe(HERE, { max: 1, callback: resolve });
    });
    await observer.flush();
    const worker = start('worker', server.address, '--jobs', String(jobs));
    await introduced;
    return worker;
  }

  async function simulate(...args: readonly string[]) {
    const child = start('sim', ...args);
    const [out, err] = [text(child.stdout as never), text(child.stderr as never)];
    const [code] = await once(child, 'exit');
    // Progress depends on the speed of the machine.
    return { code, out: await out, err: (await err).replace(/^\d+ of \d+ seeds\n/gm, '') };
  }

  /** Resolves when a worker has begun with a seed. */
  async function begun(): Promise<void> {
    const answers = observer.subscribe('_INBOX.>', { max: 1 });
    await observer.flush();
    for await (const _ of answers) return;
  }

  it.runIf(SOAK)('gives the same results as the processes of this machine', async () => {
    await startWorker();
    for (const args of [FAILING, ...soakOnly(PASSING)]) {
      const runs = [...args, '--test-count', '6'];
      const local = await simulate(...runs, '--jobs', '1');
      expect(await simulate(...runs, '--workers', server.address)).toEqual(local);
    }
  });

  it.each(['SIGKILL' as const, ...soakOnly('SIGINT' as const)])(
    'another worker gets the seeds of one that ends by %s',
    async (signal) => {
      const runs = [...PASSING, '--test-count', '8'];
      const local = await simulate(...runs, '--jobs', '1');
      const lost = await startWorker(1);
      const hasBegun = begun();
      const simulated = simulate(...runs, '--workers', server.address);
      await hasBegun;
      lost.kill(signal);
      await once(lost, 'exit');
      await startWorker(1);
      expect(await simulated).toEqual(local);
    },
  );

  it.runIf(SOAK)('a worker is free again when its run was killed', async () => {
    await startWorker(1);
    const hasBegun = begun();
    const endless = start('sim', '--test-count', '2', '--time-limit', '100000', '--workers', server.address);
    await hasBegun;
    endless.kill('SIGKILL');
    expect(await simulate(...PASSING, '--test-count', '2', '--workers', server.address)).toMatchObject({
      code: 0,
    });
  });

  it('a worker and a run with different versions say so', async () => {
    const worker = await startWorker(1);
    let printed = '';
    worker.stdout?.setEncoding('utf8').on('data', (more) => {
      printed += more;
    });
    observer.publish(WHO, '0.0.9-aaaaaaaa');
    await expect.poll(() => printed).toContain('A run of 0.0.9-aaaaaaaa asks for workers. It gets none here');
    observer.subscribe(WHO, {
      max: 1,
      callback: () => {
        observer.publish(HERE, JSON.stringify({ build: '0.0.9-aaaaaaaa', machine: 'old', processes: 1 }));
      },
    });
    await observer.flush();
    const { err } = await simulate(...PASSING, '--test-count', '2', '--workers', server.address);
    expect(err).toContain(
      'the worker on old gets no seeds, because it runs 0.0.9-aaaaaaaa and this is 0.1.0-',
    );
  });

  it('a missing server is an error of usage', async () => {
    expect(await simulate('--test-count', '2', '--workers', 'nats://127.0.0.1:1')).toMatchObject({
      code: 2,
      err: expect.stringMatching(
        /^actorum: no connection to NATS at 127\.0\.0\.1:1: .+; start a server.+\n$/,
      ),
    });
  });
});
