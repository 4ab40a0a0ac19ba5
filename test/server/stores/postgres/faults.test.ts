import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../src/client/index.ts';
import {
  checkLinearizability,
  type HistoryEvent,
  PRECONDITION_FAILED,
} from '../../../../src/tools/histories/index.ts';
import { BUNDLE } from '../../../end-to-end/node-process.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import { freePorts } from '../../../support/ports.ts';
import { hasPostgres, PostgresServer } from '../../../support/postgres.ts';
import { DatabaseProxy } from './proxy.ts';

/** Three worker processes under load, while they and their database fail in all ways that the store must survive. */

const LEASE_MS = 1500;
const PATIENT = { timeout: 90_000, interval: 50 };
const REGISTERS = 12;
const ALARMS = 6;
const range = (count: number) => Array.from({ length: count }, (_, position) => position);
const sorted = (numbers: readonly number[]) => numbers.toSorted((a, b) => a - b);

class Workers {
  readonly urls: readonly string[];
  output = '';
  /** The database of each worker. */
  readonly #stores: readonly string[];
  readonly #processes: ChildProcess[] = [];

  constructor(stores: readonly string[], ports: readonly number[]) {
    this.#stores = stores;
    this.urls = ports.map((port) => `http://127.0.0.1:${port}`);
    onTestFinished(() => {
      for (const child of this.#processes) child.kill('SIGKILL');
    });
  }

  run(position: number): void {
    const options = [
      '--id',
      `w${position}`,
      '--http',
      new URL(this.urls[position]!).host,
      '--store',
      this.#stores[position]!,
    ];
    const limits = ['--lease-ms', String(LEASE_MS), '--step-timeout-ms', String(LEASE_MS / 2)];
    const child = spawn(process.execPath, [
      BUNDLE,
      'serve',
      ...options,
      ...limits,
      '--actors',
      `${import.meta.dirname}/machines.ts`,
    ]);
    child.stderr.on('data', (chunk) => {
      this.output += `w${position} ${chunk}`;
    });
    this.#processes[position] = child;
  }

  signal(position: number, signal: NodeJS.Signals): void {
    this.#processes[position]?.kill(signal);
  }

  async stop(position: number, signal: NodeJS.Signals): Promise<number | null> {
    const exited = once(this.#processes[position]!, 'exit');
    this.signal(position, signal);
    return (await exited)[0];
  }

  /** Waits until exactly these workers share the partitions evenly. */
  async share(...places: number[]): Promise<void> {
    const shares = async () => {
      const answer = await fetch(`${this.urls[places[0]!]}/members`).catch(() => null);
      const { workers = [] } = ((await answer?.json()) ?? {}) as {
        workers?: { id: string; partitions: number }[];
      };
      return workers.map(({ id, partitions }) => [id, Math.round(256 / partitions)]).sort();
    };
    await expect.poll(shares, PATIENT).toEqual(places.map((position) => [`w${position}`, places.length]));
  }
}

/** Clients that send each request once, to any worker, and record what they learn. */
class Load {
  readonly history: HistoryEvent[] = [];
  /** The alarms that were acknowledged, and those that were refused as not applied. */
  readonly armed: number[] = [];
  readonly refused: number[] = [];
  isPaused = false;
  #open = 0;
  #number = 0;
  #writes = 0;
  #isOver = false;
  readonly #seen = range(REGISTERS).map(() => 0);
  readonly #urls: readonly string[];
  readonly #clients: Promise<unknown>;

  constructor(urls: readonly string[]) {
    this.#urls = urls;
    for (const key of range(REGISTERS))
      for (const type of ['invoke', 'ok'] as const)
        this.history.push({
          index: this.history.length,
          timeMs: 0,
          process: 0,
          type,
          f: 'write',
          key,
          value: 0,
        });
    this.#clients = Promise.all(range(8).map(() => this.#client()));
    onTestFinished(() => this.end());
  }

  /** Waits for so many more acknowledged writes. */
  async progress(count = 40): Promise<void> {
    const goal = this.#writes + count;
    await expect.poll(() => this.#writes, PATIENT).toBeGreaterThan(goal);
  }

  /** Runs something while no request is open, and then reads all registers. */
  async quietly(act: () => Promise<unknown>): Promise<void> {
    this.isPaused = true;
    await expect.poll(() => this.#open, PATIENT).toBe(0);
    await act();
    for (const key of range(REGISTERS)) await this.#operate(++this.#number, key, 'read');
    this.isPaused = false;
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await this.#clients;
  }

  async #client(): Promise<void> {
    while (!this.#isOver) {
      await setTimeout(15);
      if (this.isPaused) continue;
      const number = ++this.#number;
      this.#open += 1;
      if (number % 7 === 0) await this.#arm(number);
      else
        await this.#operate(
          number,
          (number * 7) % REGISTERS,
          (['read', 'write', 'cas', 'read', 'cas'] as const)[number % 5] ?? 'read',
        );
      this.#open -= 1;
    }
  }

  /** The status is 0 without a response, and 503 if no worker took the connection. */
  async #ask(
    number: number,
    path: string,
    event?: object,
  ): Promise<{ status: number; context?: { value: number } }> {
    const headers = number % 2 === 0 ? { 'idempotency-key': `key ${number}` } : {};
    const request = {
      headers,
      signal: AbortSignal.timeout(2000),
      ...(event && { method: 'POST', body: JSON.stringify(event) }),
    };
    try {
      const answer = await fetch(`${this.#urls[Math.floor(number / 12) % 3]}/actors/${path}`, request);
      // A worker that was stopped for long may return 408 or 429. Like 503, they promise that nothing is applied.
      const status = [408, 429].includes(answer.status) ? 503 : answer.status;
      return { ...((await answer.json()) as object), status };
    } catch (error) {
      return { status: (error as { cause?: { code?: string } }).cause?.code === 'ECONNREFUSED' ? 503 : 0 };
    }
  }

  async #arm(number: number): Promise<void> {
    const { status } = await this.#ask(number, `alarm/${number % ALARMS}`, { type: 'ARM', number });
    if (status === 200) this.armed.push(number);
    if (status === 503) this.refused.push(number);
  }

  async #operate(number: number, key: number, f: 'read' | 'write' | 'cas'): Promise<void> {
    const from = this.#seen[key]!;
    const value = { read: null, write: number, cas: [from, number] }[f];
    const note = (type: HistoryEvent['type'], more: object = {}) =>
      this.history.push({
        index: this.history.length,
        timeMs: performance.now(),
        process: number,
        type,
        f,
        key,
        value,
        ...more,
      });
    note('invoke');
    const event = f === 'read' ? undefined : { type: f.toUpperCase(), from, value: number };
    const { status, context } = await this.#ask(number, `register/${key}`, event);
    expect([0, 200, 409, 503, 504]).toContain(status);
    if (context !== undefined) this.#seen[key] = context.value;
    if (status === 200 && f !== 'read') this.#writes += 1;
    if (status === 200) note('ok', f === 'read' ? { value: context?.value } : {});
    else if (status === 409) note('fail', { error: PRECONDITION_FAILED });
    else note(status === 503 || f === 'read' ? 'fail' : 'info');
  }
}

it.runIf(SOAK && hasPostgres)(
  'loses and duplicates nothing under faults of workers, connections and the database',
  async () => {
    const primary = await PostgresServer.start();
    const standby = await primary.copy();
    const proxy = await DatabaseProxy.start(primary.port);
    // The first worker has a way of its own to the database, so it can stay with the old primary.
    const detour = await DatabaseProxy.start(Number(new URL(proxy.url).port));
    onTestFinished(() => {
      for (const part of [detour, proxy, primary, standby]) part.end();
    });
    await primary.sql("alter system set synchronous_standby_names = '*'");
    await primary.sql('select pg_reload_conf()');
    const workers = new Workers([detour.url, proxy.url, proxy.url], await freePorts(3));
    for (const position of range(3)) workers.run(position);
    await workers.share(0, 1, 2);
    const client = connect(workers.urls, { deadlineMs: 100_000 });
    onTestFinished(() => client.close());
    await Promise.all(range(REGISTERS).map((key) => client.actor('register', `${key}`).create()));
    const load = new Load(workers.urls);

    for (const round of range(Math.ceil(MORE / 2))) {
      const [a, b, c] = range(3).map((position) => (position + round) % 3) as [number, number, number];
      await load.progress();
      await workers.stop(a, 'SIGKILL');
      workers.run(a);
      workers.signal(b, 'SIGSTOP');
      await workers.share(...sorted([a, c]));
      await load.progress();
      workers.signal(b, 'SIGCONT');
      await workers.share(0, 1, 2);

      let commits = 0;
      proxy.onCommit = () => (['cut', 'pass', 'drop', 'pass', 'pass'] as const)[commits++ % 5] ?? 'pass';
      await load.progress(100);

      // Commits that arrive after the end of their sessions. Only the fence keeps them from overwriting later steps.
      const sessions = async () =>
        (await primary.sql('select session from actorum.sessions where ended_at is null')).map(
          ({ session }) => session,
        );
      const before = await sessions();
      let held = 0;
      proxy.onCommit = () => {
        held += 1;
        return 'hold';
      };
      // A worker repeats a commit that has timed out, and keeps its session. So one of them is stopped, too.
      await expect.poll(() => held, PATIENT).toBeGreaterThanOrEqual(6);
      workers.signal(c, 'SIGSTOP');
      await expect
        .poll(async () => (await sessions()).filter((one) => before.includes(one)).length, PATIENT)
        .toBeLessThan(3);
      workers.signal(c, 'SIGCONT');
      proxy.onCommit = () => 'pass';
      await load.progress(100);
      await load.quietly(async () => expect(await proxy.release()).toBeGreaterThan(0));

      await load.progress();
      await primary.crash();
      await primary.run();
    }
    await load.progress();
    // The old primary runs on after the promotion, and one worker still reaches it. Clients read at every worker.
    detour.target = primary.port;
    detour.cut();
    await load.progress();
    await standby.promote();
    proxy.target = standby.port;
    proxy.cut();
    await workers.share(1, 2);
    await load.progress(100);
    detour.target = standby.port;
    await primary.crash();
    await load.progress();
    await workers.share(0, 1, 2);

    // A rolling restart fails no request of the client.
    let [isRestarting, sent] = [true, 0];
    const steady = Promise.all(
      range(4).map(async (id) => {
        while (isRestarting)
          await client
            .actor('listener', `steady ${id}`)
            .send({ type: 'HEAR', number: ++sent })
            .then(() => setTimeout(20));
      }),
    );
    for (const position of range(3)) {
      expect(await workers.stop(position, 'SIGTERM')).toBe(0);
      workers.run(position);
      await workers.share(0, 1, 2);
    }
    isRestarting = false;
    await steady;
    await load.quietly(async () => {});
    await load.end();

    const all = async (type: string, ids: readonly unknown[], field: string) => {
      const snapshots = await Promise.all(ids.map((id) => client.actor(type, `${id}`).getSnapshot()));
      return snapshots.map((snapshot) => (snapshot?.context[field] ?? []) as number[]);
    };
    const { verdict, reason } = checkLinearizability(load.history);
    expect(verdict, `${reason}\n${workers.output}`).toBe('ok');
    expect(
      sorted(
        (
          await all(
            'listener',
            range(4).map((id) => `steady ${id}`),
            'heard',
          )
        ).flat(),
      ),
    ).toEqual(range(sent).map((one) => one + 1));
    const armed = sorted((await all('alarm', range(ALARMS), 'armed')).flat());
    expect(armed).toEqual([...new Set(armed)]);
    expect([
      load.armed.filter((one) => !armed.includes(one)),
      load.refused.filter((one) => armed.includes(one)),
    ]).toEqual([[], []]);
    await expect
      .poll(async () => sorted((await all('listener', range(3), 'heard')).flat()), PATIENT)
      .toEqual(armed);
    const [rung, heard] = [
      await all('alarm', range(ALARMS), 'rung'),
      await all('listener', range(3), 'heard'),
    ];
    expect(sorted(rung.flat())).toEqual(armed);
    // The events of one sender keep their order.
    for (const [id, numbers] of rung.entries())
      expect(heard[id % 3]?.filter((one) => one % ALARMS === id)).toEqual(numbers);
    expect(workers.output).not.toMatch(/actorum error|back in time/);
  },
  240_000 * MORE,
);
