import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type AnyStateMachine, createMachine, fromCallback, fromPromise, sendTo, setup } from 'xstate';
import { traceRequest } from '../../../src/server/actors/step/actor-monitor.ts';
import { type EmbeddedNode, type NodeOptions, startNode } from '../../../src/server/index.ts';
import { freePorts } from '../../support/ports.ts';
import { isInstalled } from '../../support/programs.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { registerTracing } from '../../support/tracing.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';
import { leaderOf } from '../served-cluster.ts';

ignoreStalls();

const PATIENCE = { timeout: 60_000 };
const directory = mkdtempSync(join(tmpdir(), 'actorum-monitoring-'));
const nodes: EmbeddedNode[] = [];

async function start(actors: { [type: string]: AnyStateMachine }, options: NodeOptions = {}) {
  const dataDir = join(directory, options.id ?? 'n1');
  const node = await startNode({
    dataDir,
    http: '127.0.0.1:0',
    logLevel: 'silent',
    stopTimeoutMs: 0,
    stepTimeoutMs: STEP_TIMEOUT_MS,
    actors,
    ...options,
  });
  nodes.push(node);
  return node;
}

const stopAll = () => Promise.all(nodes.splice(0).map((node) => node.stop()));
const textOf = async ({ url }: EmbeddedNode, path: string) => (await fetch(url + path)).text();
const never = () => new Promise(() => {});
function fail(): never {
  throw new Error('planted');
}

afterEach(async () => {
  await stopAll();
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

it("every kind of failure is logged with the actor's type and id", async () => {
  const spin = () => {
    for (;;);
  };
  const states = {
    timer: { after: { 1: { actions: fail } } },
    rejection: { invoke: { src: fromPromise(async () => fail()) } },
    timeout: { invoke: { id: 'slow', src: fromPromise(never) } },
    result: { invoke: { src: fromPromise(async () => 1), onDone: { actions: fail } } },
    callback: { invoke: { src: fromCallback(fail) } },
    blocking: { invoke: { src: fromCallback(spin) } },
    child: { invoke: { src: createMachine({ after: { 1: { actions: fail } } }) } },
    cleanup: { invoke: { src: fromCallback(() => fail) }, after: { 1: 'idle' } },
  };
  const names = Object.keys(states).filter((name) => name !== 'blocking');
  const on = {
    ...Object.fromEntries(Object.keys(states).map((name) => [name, name])),
    event: { actions: fail },
    tell: { actions: sendTo(({ system }) => system.get('job/message'), { type: 'event' }) },
  };
  const meta = { sources: { slow: { timeoutMs: 1 } } };
  const job = createMachine({ meta, initial: 'idle', states: { idle: { on }, ...states } } as never);
  const lines: { type?: string; id?: string; text: string }[] = [];
  vi.spyOn(process.stderr, 'write').mockImplementation((line) => {
    return String(line).startsWith('{') && lines.push(JSON.parse(String(line))) > 0;
  });
  const logged = () => lines.flatMap(({ type, id, text }) => (text.startsWith(`${type} ${id} `) ? [id] : []));
  const options = {
    logLevel: 'warn',
    logFormat: 'json',
    stepTimeoutMs: 1000,
    executorTimeoutMs: 2000,
  } as const;

  const node = await start({ job }, options);
  for (const id of ['message', 'unreadable']) await node.create('job', id);
  for (const type of [...names, 'event', 'tell']) await node.send('job', type, { type }).catch(() => {});
  await expect.poll(() => logged().sort(), PATIENCE).toEqual([...names, 'event', 'message'].sort());
  // This comes last, because the node runs no actors after it.
  await node.send('job', 'blocking', { type: 'blocking' });
  await expect.poll(logged, PATIENCE).toContain('blocking');
  await stopAll();
  const changed = await start({ job: createMachine({ initial: 'other', states: { other: {} } }) }, options);
  for (let reads = 0; reads < 2; reads += 1) await textOf(changed, '/actors/job/unreadable');
  expect(logged().filter((id) => id === 'unreadable')).toHaveLength(1);
});

describe('metrics', () => {
  async function scrape(): Promise<string> {
    const job = setup({ actors: { slow: fromPromise(never), broken: fromPromise(fail) } }).createMachine({
      meta: { sources: { slow: { concurrency: 1 }, broken: { retries: 2, backoffMs: 1 } } },
      initial: 'idle',
      states: {
        idle: { on: { SLOW: 'slow', FAIL: 'broken', END: 'ending' } },
        slow: { invoke: { src: 'slow' } },
        broken: { invoke: { src: 'broken' } },
        ending: { after: { 1: 'done' } },
        done: { type: 'final', entry: sendTo(({ system }) => system.get('absent/a'), { type: 'HELLO' }) },
      },
    });
    const node = await start({ job, absent: createMachine({ meta: { creation: 'explicit' } }) });
    for (const [id, type] of ['SLOW', 'SLOW', 'SLOW', 'FAIL', 'END'].entries())
      await node.send('job', String(id), { type });
    await expect
      .poll(async () => (await textOf(node, '/metrics')).split('\n'), PATIENCE)
      .toEqual(
        expect.arrayContaining([
          'actorum_actors{type="job",status="active"} 3',
          'actorum_actors{type="job",status="done"} 1',
          'actorum_actors{type="job",status="error"} 1',
          'actorum_actors{type="absent",status="error"} 0',
          'actorum_actor_failures_total 1',
          'actorum_actor_step_duration_seconds_count{type="job"} 7',
          'actorum_actor_timer_lag_seconds_count{type="job"} 1',
          'actorum_invocations{source="job/slow",state="running"} 1',
          'actorum_invocations{source="job/slow",state="waiting"} 2',
          'actorum_invocations{source="job/broken",state="running"} 0',
          'actorum_invocation_retries_total{source="job/broken"} 2',
          'actorum_invocation_duration_seconds_count{source="job/broken",outcome="rejected"} 3',
          'actorum_outbox_events 1',
        ]),
      );
    return textOf(node, '/metrics');
  }

  it('count what the actors do, and include all that the alert rules and the documentation name', async () => {
    const text = await scrape();
    const pages = ['examples/alerts.yml', 'docs/reference/monitoring.md'].map((file) =>
      readFileSync(file, 'utf8'),
    );
    const named = pages.join().match(/\bactorum_(?!worker_|database_|conflict_store_)\w+/g) ?? [];
    expect(named.filter((name) => !new RegExp(`^(# TYPE )?${name}[ {]`, 'm').test(text))).toEqual([]);
  });

  it.skipIf(!isInstalled('promtool'))('and the alert rules pass promtool', async () => {
    const metrics = spawnSync('promtool', ['check', 'metrics'], { input: await scrape(), encoding: 'utf8' });
    expect([metrics.status, metrics.stderr]).toEqual([0, '']);
    const rules = spawnSync('promtool', ['check', 'rules', 'examples/alerts.yml'], { encoding: 'utf8' });
    expect([rules.status, rules.stderr]).toEqual([0, '']);
  });

  it.skipIf(!isInstalled('promtool'))(
    'a total outage and a job without targets raise a critical alert',
    () => {
      const tests = spawnSync('promtool', ['test', 'rules', 'test/server/docs/alerts.yml'], {
        encoding: 'utf8',
      });
      expect([tests.status, tests.stderr]).toEqual([0, '']);
    },
  );
});

describe('spans', () => {
  const TRACE = '0af7651916cd43dd8448eb211c80319c';
  const PARENT = 'b7ad6b7169203331';
  const traceparent = `00-${TRACE}-${PARENT}-01`;
  const pay = ({ url }: EmbeddedNode, id: string, header = traceparent) =>
    fetch(`${url}/actors/order/${id}`, {
      method: 'POST',
      body: '{"type":"PAY"}',
      headers: { traceparent: header },
    });
  const own = (name: string) => trace.getTracer('shop').startSpan(name).end();

  /** @param charge the promise. The order notifies the stock when it has resolved */
  const shop = (charge: () => Promise<unknown>) => ({
    order: setup({ actors: { charge: fromPromise(charge) } }).createMachine({
      meta: { sources: { charge: { retries: 1, backoffMs: 1 } } },
      initial: 'open',
      states: {
        open: { on: { PAY: { target: 'charging', actions: () => own('action') } } },
        charging: { invoke: { src: 'charge', onDone: 'paid' } },
        paid: { entry: sendTo(({ system }) => system.get('stock/a'), { type: 'TAKE' }) },
      },
    }),
    stock: createMachine({ on: { TAKE: { actions: fail } } }),
  });

  function register() {
    const exporter = registerTracing();
    const spans = () => exporter.getFinishedSpans();
    /** The names of a span and of its ancestors; the id of one that is not known. */
    const pathOf = (id: string | undefined): string[] => {
      const span = spans().find((one) => one.spanContext().spanId === id);
      return span === undefined ? (id ? [id] : []) : [...pathOf(span.parentSpanContext?.spanId), span.name];
    };
    return { spans, paths: () => spans().map((span) => pathOf(span.spanContext().spanId).join(' > ')) };
  }

  it('continue the trace of a request through a follower, the step, each attempt and the next actor', async () => {
    const { spans, paths } = register();
    let calls = 0;
    const actors = shop(async () => {
      await new Promise(setImmediate);
      if (++calls === 1) fail();
      own('call');
    });
    const [one, other] = await freePorts(2);
    const cluster = { n1: `127.0.0.1:${one}`, n2: `127.0.0.1:${other}` };
    await Promise.all(['n1', 'n2'].map((id) => start(actors, { id, cluster, electionTimeoutMs: 1000 })));
    const leader = await leaderOf(nodes.map(({ url }) => url));
    await pay(nodes.find(({ id }) => id !== leader)!, 'o-1');
    const step = `${PARENT} > send order > step order`;
    const attempt = `${step} > invoke order/charge`;
    await expect
      .poll(paths, PATIENCE)
      .toEqual(
        expect.arrayContaining([
          `${step} > action`,
          `${attempt} > call`,
          `${attempt} > step order > step stock`,
        ]),
      );
    expect(new Set(spans().map((span) => span.spanContext().traceId))).toEqual(new Set([TRACE]));
    const named = (name: string) => spans().filter((span) => span.name === name);
    expect(named('send order')).toMatchObject([{ kind: SpanKind.SERVER }]);
    expect(named('step order')[0]?.attributes).toMatchObject({
      'actorum.actor.id': 'o-1',
      'actorum.event': 'PAY',
      'actorum.state': 'charging',
    });
    expect(named('invoke order/charge').slice(0, 2)).toMatchObject([
      {
        status: { code: SpanStatusCode.ERROR, message: 'planted' },
        attributes: { 'actorum.invocation.attempt': 1 },
      },
      { attributes: { 'actorum.invocation.attempt': 2 } },
    ]);
    expect(named('step stock')[0]?.status.code).toBe(SpanStatusCode.ERROR);
  });

  it('continue the span of an embedded call after a restart; an invalid header begins a new trace', async () => {
    const { paths } = register();
    const node = await start(shop(never));
    await trace.getTracer('shop').startActiveSpan('checkout', async (span) => {
      await node.send('order', 'o-1', { type: 'PAY' });
      span.end();
    });
    await pay(node, 'o-2', `00-${'0'.repeat(32)}-${PARENT}-01`);
    await stopAll();
    await start(shop(async () => own('call')));
    const call = 'send order > step order > invoke order/charge > call';
    await expect.poll(paths, PATIENCE).toEqual(expect.arrayContaining([`checkout > ${call}`, call]));
  });

  it('are not recorded for a trace that is not sampled', async () => {
    const { spans } = register();
    const node = await start(shop(async () => {}));
    await pay(node, 'o-1', `00-${TRACE}-${PARENT}-00`);
    await expect.poll(() => textOf(node, '/actors/order/o-1'), PATIENCE).toContain('paid');
    expect(spans()).toEqual([]);
  });

  it('without an SDK, a node stores no trace, but passes a valid header on to the owner', async () => {
    await pay(await start(shop(never)), 'o-1');
    await stopAll();
    const { paths } = register();
    await start(shop(async () => {}));
    await expect.poll(paths, PATIENCE).toContain('invoke order/charge');

    trace.disable();
    const op = { type: 'remove', actor: 'order', id: 'o-1' } as const;
    const passed = (header: string) => traceRequest(op, { traceparent: header }, async (one) => one as never);
    expect(await passed(traceparent)).toEqual({ ...op, traceparent });
    for (const wrong of [`${traceparent}-more`, `ff${traceparent.slice(2)}`, traceparent.toUpperCase()])
      expect(await passed(wrong)).toBe(op);
  });
});
