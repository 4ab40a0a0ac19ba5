import { EventEmitter, on as iterate, once } from 'node:events';
import { request } from 'node:http';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  type AnyStateMachine,
  assign,
  createMachine,
  emit,
  enqueueActions,
  fromCallback,
  fromPromise,
  log,
  sendParent,
  sendTo,
  spawnChild,
  stopChild,
} from 'xstate';
import { RICH_JSON } from '../../src/client/wire/rich-json.ts';
import { Codec } from '../../src/server/actors/model/values.ts';
import type { Authorize, NodeOptions } from '../../src/server/index.ts';
import { Point } from '../core/runtime/accelerate/random-system.ts';
import { SOAK, soakOnly } from '../support/more.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { ownNodes } from './own-nodes.ts';
import { readText } from './plain-request.ts';

/** Children, callbacks, retries and exports across restarts and deploys. The conformance suite repeats this file. */

ignoreStalls();

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Any = any;

const PATIENT = { timeout: 60_000, interval: 20 };
const MIB = 1024 * 1024;
const TOO_LARGE = expect.stringContaining(`the limit is ${128 * MIB} bytes`);
const range = (length: number) => [...Array(length).keys()];
const machine = (config: Any, actors: Any = {}): AnyStateMachine =>
  createMachine({ id: 't', ...config }, { actors });
const collect = assign({ got: ({ context, event }: Any) => [...(context.got ?? []), ...event.rows] });

/** Serves a machine as the type `t`, and creates its actor `a`. */
async function serve(t: AnyStateMachine, options?: NodeOptions) {
  const nodes = await ownNodes({ t }, 1, options);
  const actor = nodes.client.actor('t', 'a');
  await actor.create();
  const reaches = (snapshot: object) =>
    expect.poll(() => actor.getSnapshot(), PATIENT).toMatchObject(snapshot);
  return { ...nodes, actor, reaches };
}

it('the limits of concurrency keys and a named delay outlast a restart', async () => {
  const started: string[] = [];
  const work = fromPromise(({ input: { tenant } }: Any) => {
    started.push(tenant);
    return tenant === 'limited' ? Promise.reject({ retryAfterMs: 40 * 86_400_000 }) : new Promise(() => {});
  });
  const options = {
    concurrency: 2,
    concurrencyKey: ({ tenant }: Any) => tenant,
    retries: 1,
    maxBackoffMs: 1,
    backoffMs: ({ retryAfterMs }: Any) => retryAfterMs,
  };
  const tenants = ['limited', ...Array(5).fill('large'), 'small'];
  const entry = tenants.map((tenant, id) => spawnChild('work', { id: `${id}`, input: { tenant } }));
  const { actor, restart } = await serve(machine({ meta: { sources: { work: options } }, entry }, { work }));
  const readRetry = async () => (await actor.getSnapshot())?.invocations[0]?.retryAt;
  await expect.poll(readRetry, PATIENT).toBeGreaterThan(Date.now() + 39 * 86_400_000);
  expect(started.splice(0)).toEqual(['limited', 'large', 'large', 'small']);
  const retryAt = await readRetry();
  await restart();
  await expect.poll(() => started.toSorted(), PATIENT).toEqual(['large', 'large', 'small']);
  expect(await readRetry()).toBe(retryAt);
});

describe('stored children', () => {
  it('a finished child is migrated once, although older code has run in between', async () => {
    const paid = { id: 'payment', initial: 'paid', states: { paid: { type: 'final' } } };
    const toCents = ({ value, context }: Any) => ({ value, context: { amount: 100 * context.amount } });
    const inCents = machine({
      ...paid,
      version: '2',
      context: { amount: 500 },
      meta: { migrate: { '': toCents } },
    });
    const invoice = (actors: object) =>
      machine(
        {
          context: ({ spawn }: Any) => ({ payment: spawn('payment') }),
          on: {
            SUM: {
              actions: assign({ total: ({ context }: Any) => context.payment.getSnapshot().context.amount }),
            },
          },
        },
        actors,
      );
    const { actor, restart } = await serve(invoice({ payment: inCents }));

    await restart({ t: invoice({ payment: machine(paid) }) });
    await expect(actor.send({ type: 'SUM' })).rejects.toThrow('deploy the later code');
    await restart({ t: invoice({}) });
    await actor.send({ type: 'SUM' });
    const exported = await actor.export();
    await actor.delete();
    await actor.create(exported);
    await restart({ t: invoice({ payment: inCents }) });
    expect((await actor.send({ type: 'SUM' })).context.total).toBe(500);
  });

  it('a supervisor frees the systemId below a failed child in a later step', async () => {
    const invoke = { src: machine({ id: 'cache' }), systemId: 'cache' };
    const worker = machine({ id: 'worker', invoke, on: { JOB: { actions: () => JSON.parse('?') } } });
    const up = {
      entry: [stopChild('w'), spawnChild('worker', { id: 'w' })],
      on: { JOB: { actions: sendTo('w', { type: 'JOB' }) }, 'xstate.error.actor.w': 'down' },
    };
    const { actor } = await serve(
      machine({ initial: 'up', states: { up, down: { on: { START: 'up' } } } }, { worker }),
    );
    expect((await actor.send({ type: 'JOB' })).value).toBe('down');
    expect((await actor.send({ type: 'START' })).value).toBe('up');
  });

  it('a migration into a final state is refused, and the advised one triggers onDone', async () => {
    const states = {
      review: { initial: 'open', states: { open: {}, closed: { type: 'final' } }, onDone: 'passed' },
      passing: { after: { 0: 'passed' } },
      passed: { type: 'final' },
    };
    const account = (value?: unknown) => {
      const later = value !== undefined && {
        version: '2',
        meta: { migrate: { '': () => ({ value, context: {} }) } },
      };
      const check = machine({ id: 'check', initial: 'review', states, ...later });
      const checking = { invoke: { src: 'check', onDone: 'open' } };
      return machine({ initial: 'checking', states: { checking, open: {} } }, { check });
    };
    const { actor, restart, reaches } = await serve(account());
    await restart({ t: account('passed') });
    await reaches({ status: 'error', error: expect.stringContaining('without telling its parent') });
    await restart({ t: account({ review: 'closed' }) });
    await reaches({ status: 'error', error: expect.stringContaining('without the onDone of check.review') });
    await restart({ t: account('passing') });
    await actor.migrate();
    await reaches({ value: 'open' });
  });
});

describe('events', () => {
  it('an event arrives as it was sent, although its sender reuses a buffer', async () => {
    const src = fromCallback(({ sendBack, receive }) =>
      receive(({ rows }: Any) => {
        sendBack({ type: 'ROWS', rows, ack() {} });
        rows.length = 0;
      }),
    );
    const buffer = [1, 2];
    const event = { type: 'ROWS', rows: buffer };
    const flush = [
      sendTo('echo', event),
      emit(event),
      sendTo(({ system }) => system.get('t/b'), event),
      sendTo(({ self }) => self, { type: 'CLEAR' }),
    ];
    const on = {
      FLUSH: { actions: flush },
      CLEAR: { actions: () => buffer.splice(0) },
      ROWS: { actions: collect },
    };
    const { actor, client, reaches } = await serve(machine({ invoke: { id: 'echo', src }, on }));
    expect((await actor.send({ type: 'FLUSH' })).emitted).toMatchObject([{ rows: [1, 2] }]);
    await reaches({ context: { got: [1, 2] } });
    await expect
      .poll(() => client.actor('t', 'b').getSnapshot(), PATIENT)
      .toMatchObject({ context: { got: [1, 2] } });
  });

  it('an instance of an unregistered class arrives as it was sent, unless it is a handle', async () => {
    class Batch {
      rows = [1, 2];
    }
    const parts = [new Batch(), Object.assign(new EventEmitter(), { rows: [1, 2] })];
    const src = fromCallback(({ sendBack }) => {
      sendBack({ type: 'PARTS', parts });
      for (const { rows } of parts) rows.length = 0;
    });
    const received: unknown[] = [];
    await serve(
      machine({
        invoke: { src },
        on: { PARTS: { actions: ({ event }: Any) => received.push(...event.parts) } },
      }),
    );
    await expect.poll(() => received[0], PATIENT).toStrictEqual(new Batch());
    expect(received[1]).toBe(parts[1]);
  });

  class Hidden {
    #rows = [1, 2];
    clear() {
      this.#rows = [];
    }
    toJSON() {
      return this.#rows;
    }
  }
  class Bound {
    rows = [1, 2];
    clear = () => this.rows.splice(0);
  }
  class Rows extends Array {}

  it.each(Object.entries({ Hidden, Bound, Rows }))(
    'an event with an instance of %s, which has no copy, arrives with that instance',
    async (_, Batch) => {
      const batch = new Batch();
      const src = fromCallback(({ sendBack, receive }) => receive(sendBack));
      const on = {
        PASS: { actions: sendTo('echo', { type: 'ROWS', batch }) },
        ROWS: { actions: assign({ isSame: ({ event }: Any) => event.batch === batch }) },
      };
      const { actor, reaches } = await serve(machine({ invoke: { id: 'echo', src }, on }));
      await actor.send({ type: 'PASS' });
      await reaches({ context: { isSame: true } });
    },
  );

  it.each([3, 4])('a result of postgres.js %d keeps its count, but not its connection', async (version) => {
    class Result extends Array {
      static override get [Symbol.species]() {
        return Array;
      }
    }
    const row = { id: 1, at: new Date(0) };
    const result = Result.of(row);
    for (const [name, value] of Object.entries({ count: 7, state: { secret: 1 } })) {
      if (version === 3) Object.defineProperty(result, name, { value });
      else Object.defineProperty(Result.prototype, name, { get: () => value });
    }
    const onDone = { actions: assign({ rows: ({ event }: Any) => event.output }) };
    const seen = ({ context: { rows } }: Any) => [rows.count, 'state' in rows, Object.keys(rows)];
    const page = Object.defineProperty(Result.of(row), 'cursor', { value: { after: 1 } });
    const on = {
      LOOK: { actions: assign({ seen }) },
      PAGE: { actions: assign({ rows: () => page }) },
      KEEP: { actions: assign({ rows: () => new Rows() }) },
    };
    const { actor, reaches } = await serve(
      machine({ invoke: { src: fromPromise(async () => result), onDone }, on }),
    );
    await reaches({ status: 'active', invocations: [] });
    for (const _ of range(2))
      expect((await actor.send({ type: 'LOOK' })).context).toEqual({ rows: [row], seen: [7, false, ['0']] });
    await expect(actor.send({ type: 'KEEP' })).rejects.toThrow('an instance of Rows');
    await expect(actor.send({ type: 'PAGE' })).rejects.toThrow('an instance of Result');
  });

  it('the toJSON of an event for an embedded node must keep its type', () => {
    const encode = (json: unknown) =>
      new Codec().encodeArgument({ type: 'PAY', toJSON: () => json }, 'event', MIB);
    expect(encode({ type: 'PAY', amount: 1 })).toBe('{"type":"PAY","amount":1}');
    for (const json of [null, 'PAY', { amount: 1 }, { type: 'xstate.stop' }])
      expect(() => encode(json)).toThrow('must return an object with the type PAY');
  });

  it('a promise may return an instance with private fields, and it is emitted as it was', async () => {
    const batch = new Hidden();
    const actions = [emit({ type: 'ROWS', batch }), sendTo(({ self }) => self, { type: 'CLEAR' })];
    const invoke = { src: fromPromise(async () => batch), onDone: { actions } };
    const { actor, reaches } = await serve(
      machine({ invoke, on: { CLEAR: { actions: () => batch.clear() } } }),
    );
    await reaches({ invocations: [] });
    expect((await actor.history()).at(-1)?.emitted).toMatchObject([{ batch: [1, 2] }]);
  });

  it('actions can send events through a shared queue whose consumer a cancelled promise has started', async () => {
    const queue = new EventEmitter();
    const src = fromPromise(async () => {
      for await (const [job] of iterate(queue, 'job')) job();
    });
    const actions = ({ self }: Any) => queue.emit('job', () => self.send({ type: 'ROWS', rows: [1] }));
    const { actor, client } = await serve(
      machine({
        initial: 'idle',
        states: { idle: { on: { ASK: 'asking' } }, asking: { invoke: { src }, on: { CANCEL: 'idle' } } },
        on: { MAIL: { actions }, ROWS: { actions: collect } },
      }),
    );
    await actor.send({ type: 'ASK' });
    await expect.poll(() => queue.listenerCount('job'), PATIENT).toBe(1);
    await actor.send({ type: 'CANCEL' });
    for (const one of [client.actor('t', 'b'), actor]) {
      await one.send({ type: 'MAIL' });
      await expect.poll(() => one.getSnapshot(), PATIENT).toMatchObject({ context: { got: [1] } });
    }
  });

  it('a large output reaches the machine, and is serialized for neither history, log nor store', async () => {
    let reads = 0;
    const toJSON = () => (reads += 1);
    const output = { body: Buffer.alloc(10 * MIB), more: { last: { toJSON } } };
    const actions = [log(), assign({ size: ({ event }: Any) => event.output.body.length })];
    const { actor, reaches } = await serve(
      machine({ invoke: { id: 'file', src: fromPromise(async () => output), onDone: { actions } } }),
    );
    await reaches({ context: { size: 10 * MIB } });
    expect((await actor.history()).at(-1)?.event).toEqual({
      type: 'xstate.done.actor.file',
      truncated: true,
    });
    expect(reads).toBe(0);
  });

  it('an overdue timer fires between the earlier and the later events', async () => {
    const on = {
      ROWS: { actions: collect },
      TELL: {
        actions: sendTo(
          ({ system }) => system.get('t/a'),
          ({ event }) => ({ ...event, type: 'ROWS' }),
        ),
      },
    };
    const { actor, client, reaches } = await serve(machine({ meta: { creation: 'explicit' }, on }));
    const teller = client.actor('t', 'b');
    await teller.create();
    const { snapshot = {} } = (await actor.export()) ?? {};
    await actor.delete();
    await teller.send({ type: 'TELL', rows: ['early'] });
    const due = Date.now() + 1;
    await expect.poll(Date.now, PATIENT).toBeGreaterThan(due);
    await teller.send({ type: 'TELL', rows: ['late'] });
    await actor.create({ snapshot, timers: [{ event: { type: 'ROWS', rows: ['timer'] }, due }] });
    await reaches({ context: { got: ['early', 'timer', 'late'] } });
  });

  it('a callback receives and sends the snapshot of a machine', async () => {
    const src = fromCallback(({ sendBack, receive }) =>
      receive(({ snapshot }: Any) => sendBack({ type: 'SEEN', snapshot })),
    );
    const child = machine({ id: 'child', initial: 'open', states: { open: {} } });
    const show = ({ system }: Any) => ({ type: 'SHOW', snapshot: system.get('child').getSnapshot() });
    const { actor, reaches } = await serve(
      machine({
        invoke: [
          { id: 'echo', src },
          { systemId: 'child', src: child },
        ],
        on: {
          ASK: { actions: sendTo('echo', show) },
          SEEN: { actions: assign({ isOpen: ({ event }: Any) => event.snapshot.matches('open') }) },
        },
      }),
    );
    await actor.send({ type: 'ASK' });
    await reaches({ context: { isOpen: true } });
  });

  it.each(['a timeout', 'a pause'])('an attempt sends nothing after %s', async (reason) => {
    const parents: Any[] = [];
    const decide = fromPromise(({ input }) => {
      // The second attempt lets the first one finish before it finishes itself.
      if (parents.push(input) === 2)
        for (const [at, parent] of parents.entries()) parent.send({ type: 'ROWS', rows: [at] });
      return new Promise(() => {});
    });
    const sources = reason === 'a timeout' ? { decide: { timeoutMs: 10, retries: 1, backoffMs: 1 } } : {};
    const invoke = { src: 'decide', input: ({ self }: Any) => self, onError: {} };
    const { actor, reaches } = await serve(
      machine({ meta: { sources }, invoke, on: { ROWS: { actions: collect } } }, { decide }),
    );
    if (reason === 'a pause') {
      await actor.pause();
      await actor.resume();
    }
    await reaches({ context: { got: [1] } });
  });

  it('a stopped attempt sends nothing through the refs that it took from later steps', async () => {
    const attempts: Any[][] = [];
    const decide = fromPromise(async ({ input: parent, system }: Any) => {
      parent.send({ type: 'SHARE' });
      const [emitted, notified]: Any[] = await Promise.all([
        new Promise((resolve) => parent.on('SHARED', resolve)),
        new Promise((resolve) => parent.subscribe(resolve)),
      ]);
      const { context, children } = parent.getSnapshot();
      attempts.push([
        emitted.self,
        notified.context.list[0],
        context.map.get(0),
        context.frozen.self,
        children.relay,
        children.relay.getSnapshot().context.self,
        system.get('relay'),
      ]);
      return new Promise(() => {});
    });
    const relay = machine({
      id: 'relay',
      context: ({ self }: Any) => ({ self }),
      on: { ROWS: { actions: sendParent(({ event }) => event) } },
    });
    const share = [
      assign(({ self }) => ({ list: [self], map: new Map([[0, self]]), frozen: Object.freeze({ self }) })),
      emit(({ self }) => ({ type: 'SHARED', self })),
    ];
    const { actor, reaches } = await serve(
      machine({
        invoke: { src: decide, input: ({ self }: Any) => self },
        initial: 'alone',
        states: {
          alone: {},
          shared: {
            invoke: { id: 'relay', systemId: 'relay', src: relay },
            on: { SHARE: { actions: share } },
          },
        },
        on: { SHARE: { target: '.shared', actions: share }, ROWS: { actions: collect } },
      }),
    );
    await expect.poll(() => attempts.length, PATIENT).toBe(1);
    await actor.pause();
    await actor.resume();
    await expect.poll(() => attempts.length, PATIENT).toBe(2);
    for (const [attempt, refs] of attempts.entries())
      for (const [at, ref] of refs.entries()) ref.send({ type: 'ROWS', rows: [{ attempt, at }] });
    await reaches({ context: { got: range(7).map((at) => ({ attempt: 1, at })) } });
  });

  it('a callback gets the event of a timer that came due before its restart', async () => {
    const received: unknown[] = [];
    const src = fromCallback(({ receive }) => receive(({ type }) => received.push(type)));
    const held = { after: { 60000: { target: 'expired', actions: sendTo('seats', { type: 'RELEASE' }) } } };
    const booking = machine({
      invoke: { id: 'seats', src },
      initial: 'held',
      states: { held, expired: { type: 'final' } },
    });
    // Code that lacks the state stands for an outage: it runs neither timers nor callbacks.
    const { client, actor, restart } = await serve(booking);
    const due = Date.now() + 300;
    await client.actor('t', 'b').create({
      snapshot: (await actor.export())?.snapshot ?? {},
      timers: [{ event: 'xstate.after.60000.t.held', due }],
    });
    await restart({ t: machine({}) });
    await expect.poll(Date.now, PATIENT).toBeGreaterThan(due);
    await restart();
    await expect.poll(() => received, PATIENT).toEqual(['RELEASE']);
  });

  it("a suspended actor keeps its callback's events, and later processes them until that callback is stopped", async () => {
    const src = fromCallback(({ sendBack, receive }) =>
      receive(() => {
        for (const [row, type] of ['ROWS', 'ROWS', 'CLOSE', 'ROWS'].entries())
          sendBack({ type, rows: [row] });
      }),
    );
    const reader = (actions: unknown) =>
      machine({
        invoke: { id: 'feed', src },
        on: {
          READ: { actions: sendTo('feed', { type: 'READ' }) },
          ROWS: { actions },
          CLOSE: { actions: stopChild('feed') },
        },
      });
    const { actor, restart, reaches } = await serve(reader(({ event }: Any) => event.rows.pop().crash()));
    await actor.send({ type: 'READ' });
    await reaches({ status: 'error', deadLetterCount: 4 });
    await actor.retry();
    await reaches({ status: 'error', deadLetterCount: 4 });
    await restart({ t: reader(collect) });
    await actor.retry();
    await reaches({ status: 'active', context: { got: [0, 1] }, deadLetterCount: 0 });
  });
});

describe('exports', () => {
  it('an imported copy talks to its own children and parent', async () => {
    const parcel = machine({
      id: 'parcel',
      context: ({ input }: Any) => input,
      on: { RECALL: { actions: sendTo(({ context }: Any) => context.box.x, { type: 'RECALLED' }) } },
    });
    const shipping = {
      invoke: { id: 'parcel', src: parcel, input: ({ self }: Any) => ({ box: new Point(self) }) },
      on: { CANCEL: { actions: sendTo('parcel', { type: 'RECALL' }) }, RECALLED: 'cancelled' },
    };
    const { actor, client } = await serve(
      machine({ meta: { classes: { Point } }, initial: 'shipping', states: { shipping, cancelled: {} } }),
    );
    const copy = client.actor('t', 'copy');
    await copy.create(await actor.export());
    expect((await copy.send({ type: 'CANCEL' })).value).toBe('cancelled');
    expect((await actor.getSnapshot())?.value).toBe('shipping');
  });

  it('code with a first version refuses an export from before it, for the root and for a child', async () => {
    const versioned = { version: '2', meta: { migrate: { '': (snapshot: object) => snapshot } } };
    const build = (root = {}, child = {}) =>
      machine({ ...root, invoke: { id: 'c', src: 'c' } }, { c: machine({ id: 'c', ...child }) });
    const { actor, client, restart } = await serve(build());
    const exported = await actor.export();
    await restart({ t: build(versioned), u: build({ id: 'u' }, versioned) });
    await expect(client.actor('t', 'b').create(exported)).rejects.toThrow('an import runs no migration');
    await expect(client.actor('u', 'b').create(exported)).rejects.toThrow('c.snapshot.actorum.version');
  });

  it('an export may be larger than an actor, and each copy runs its promises under its own keys', async () => {
    const context = () => ({ texts: new Set(['x'.repeat(1_500_000)]) });
    const keys: string[] = [];
    const src = fromPromise(({ self }) => new Promise(() => keys.push(self.id)));
    const child = machine({ id: 'child', context: () => ({ texts: new Set(['y'.repeat(900_000)]) }) });
    const invoke = [{ src: child }, { src, onError: { actions: assign({ hasFailed: true }) } }];
    const { actor, client, ask } = await serve(machine({ context, invoke }));
    const exported: Any = await actor.export();
    const copy = await client.actor('t', 'copy').create({ ...exported, promises: 'fail' });
    expect(copy.context).toEqual({ ...context(), hasFailed: true });

    const plain = (await ask('GET', '/actors/t/a/export')).body;
    expect(JSON.stringify(plain).length).toBeGreaterThan(4 * 1024 * 1024);
    expect(await ask('PUT', '/actors/t/b', plain)).toMatchObject({
      status: 400,
      body: { text: expect.stringContaining('this promise is open') },
    });
    const body = JSON.stringify({ ...plain, promises: 'restart' });
    for (const id of ['b', 'b', 'c'])
      expect((await ask('PUT', `/actors/t/${id}`, body, { 'idempotency-key': id })).status).toBe(201);
    await expect.poll(() => new Set(keys).size, PATIENT).toBe(3);
    expect((await client.actor('t', 'b').getSnapshot())?.invocations).toMatchObject([{ attempts: 1 }]);
  });

  it('a large body is accepted only as an import by an operator, and only a few are read at a time', async () => {
    const input = 'x'.repeat(1_100_000);
    let admitted = 0;
    const authorize: Authorize = ({ headers }) => {
      if (headers.slow) admitted += 1;
      return !headers.denied;
    };
    const { ask, urls } = await serve(machine({}), { authorize });
    const put = async (body: unknown, headers = {}) =>
      (await ask('PUT', '/actors/t/b', body, headers)).status;
    expect([await put({ input }), await put(input)]).toEqual([413, 400]);
    const uploads = range(2).map(() =>
      request(`${urls[0]}/actors/t/b`, { method: 'PUT', headers: { slow: 1 } }),
    );
    for (const upload of uploads) upload.on('error', () => {}).write(input);
    await expect.poll(() => admitted, PATIENT).toBe(2);
    expect([await put(input), await put(input, { denied: 'yes' }), await put({})]).toEqual([429, 403, 201]);
    for (const upload of uploads) upload.destroy();
    await expect.poll(() => put(input), PATIENT).toBe(400);
  });

  it('an import that announces more than 128 MiB is refused before its body is sent', async () => {
    const { urls } = await serve(machine({}));
    const headers = { 'content-length': 128 * MIB + 1 };
    const upload = request(`${urls[0]}/actors/t/b`, { method: 'PUT', headers }).on('error', () => {});
    onTestFinished(() => void upload.destroy());
    upload.flushHeaders();
    const [response] = await once(upload, 'response');
    expect([response.statusCode, await readText(response)]).toEqual([413, TOO_LARGE]);
  });

  it.runIf(SOAK)('a chunked import is refused at 128 MiB, and frees its reservation', async () => {
    const { urls } = await serve(machine({}));
    const body = Buffer.alloc(128 * MIB + 1, ' ');
    for (const _ of range(3)) {
      const upload = request(`${urls[0]}/actors/t/b`, { method: 'PUT' }).on('error', () => {});
      upload.write(body);
      const [response] = await once(upload, 'response');
      expect([response.statusCode, await readText(response)]).toEqual([413, TOO_LARGE]);
      upload.destroy();
    }
  });

  it.runIf(SOAK)('an export above 128 MiB is refused, and its actor keeps running', async () => {
    // Its JSON is below the limit in characters, and above it in bytes.
    class Book {
      toJSON() {
        return '€'.repeat(43 * MIB);
      }
    }
    const invoke = { src: machine({ id: 'child', context: () => ({ book: new Book() }) }) };
    const on = { ROWS: { actions: collect } };
    const library = machine({ meta: { classes: { Book } }, invoke, on });
    const { actor, ask } = await serve(library, { stepTimeoutMs: 60_000 });
    const { status, body } = await ask('GET', '/actors/t/a/export');
    expect([status, body.text]).toEqual([409, expect.stringMatching(/cannot be exported.*with a backup/)]);
    expect((await actor.send({ type: 'ROWS', rows: [1] })).context).toEqual({ got: [1] });
  });

  it('every value survives an export through the client, rich JSON and plain JSON, unless it is edited', async () => {
    const context = () => {
      const ring: Any = { point: new Point(-0), gap: undefined };
      ring.self = ring;
      const bytes = [Buffer.from('ab'), Float32Array.of(0.5)];
      return {
        gap: undefined,
        at: new Date(5),
        list: [undefined, 1n],
        data: { xstate$$type: 1, id: 't/other' },
        ring,
        bytes,
        map: new Map([[/a/g, ring]]),
      };
    };
    let seen: unknown;
    const look = (args: Any) => {
      seen = args.context;
    };
    const { actor, client, ask } = await serve(
      machine({ meta: { classes: { Point } }, context, on: { LOOK: { actions: look } } }),
    );
    const exported: Any = await actor.export();
    await client.actor('t', 'client').create(exported);
    for (const [id, type] of Object.entries({ rich: RICH_JSON, plain: 'application/json' })) {
      const { body } = await ask('GET', '/actors/t/a/export', undefined, { accept: type });
      expect(await ask('PUT', `/actors/t/${id}`, body, { 'content-type': type })).toMatchObject({
        status: 201,
      });
    }
    const edit = { gap: 1, at: new Date(6) };
    Object.assign(exported.snapshot.context, edit);
    await client.actor('t', 'edited').create(exported);
    for (const id of ['client', 'rich', 'plain', 'edited']) {
      await client.actor('t', id).send({ type: 'LOOK' });
      expect(seen, id).toStrictEqual({ ...context(), ...(id === 'edited' && edit) });
    }
  });
});

describe('cost', () => {
  it('linked objects are stored, or refused with their path', async () => {
    const plan = ({ event }: Any) => {
      const tasks = range(event.count).map((at) => ({ stage: Math.floor(at / 3) }));
      for (const task of tasks)
        Object.assign(task, { links: tasks.filter(({ stage }) => Math.abs(stage - task.stage) === 1) });
      return { type: 'PLANNED', tasks };
    };
    const { actor } = await serve(
      machine({ on: { KEEP: { actions: assign(plan) }, EMIT: { actions: emit(plan) } } }),
    );
    expect((await actor.send({ type: 'KEEP', count: 6 })).context.tasks).toHaveLength(6);
    await expect(actor.send({ type: 'KEEP', count: 15 })).rejects.toThrow(
      /context\.tasks\S+ has shared or circular/,
    );
    await expect(actor.send({ type: 'EMIT', count: 15 })).rejects.toThrow(/tasks\S+ has shared or circular/);
  });

  it('recovery after an unrelated deploy does not load all children for each group of promises', async () => {
    const counts = { starts: 0, loads: 0 };
    const decode = () => new Point(counts.loads++);
    const work = fromPromise(() => new Promise(() => counts.starts++));
    const idle = machine({ id: 'idle', context: () => ({ point: new Point(0) }) });
    const entry = [spawnChild('idle'), ...range(200).map((at) => spawnChild('work', { id: `w${at}` }))];
    const t = machine(
      { meta: { classes: { Point: { class: Point, encode: () => 0, decode } } }, entry },
      { work, idle },
    );
    const { actor, restart } = await serve(t);
    await expect.poll(() => counts.starts, PATIENT).toBe(200);
    counts.loads = 0;
    await restart({ t, other: machine({ id: 'other' }) });
    await expect.poll(() => counts.starts, PATIENT).toBe(400);
    // Recovery loads the child and checks what it saves. The background migration may load it once more.
    expect(counts.loads).toBeLessThanOrEqual(3);
    expect(await actor.history()).toHaveLength(1);
  });

  it('the history lists each result of a shared save once, and hides it from a limited reader', async () => {
    const call = fromPromise(async ({ input }) => ({ secret: new Date(input as never) }));
    const entry = enqueueActions(({ enqueue }) => {
      for (const input of range(50)) enqueue.spawnChild('call', { id: `c${input}`, input });
    });
    const authorize: Authorize = ({ headers }) =>
      !headers.limited || { context: () => ({}), show: ['details'] };
    const { actor, ask, reaches } = await serve(
      machine({ context: { padding: 'x'.repeat(50_000) }, entry }, { call }),
      { authorize },
    );
    await reaches({ invocations: [] });
    const steps = (await actor.history()).slice(1);
    const events = steps.flatMap(({ earlierEvents, event }) => [...earlierEvents, event]);
    expect(events.map(({ output }: Any) => output.secret.getTime())).toEqual(range(50));
    const limited = JSON.stringify(
      (await ask('GET', '/actors/t/a/history', undefined, { limited: 'yes' })).body,
    );
    expect(limited).toContain('"earlierEvents":[{"type":"xstate.done.actor.c');
    expect(limited).not.toContain('secret');
  });
});

describe("a state that targets its parent's history", () => {
  /** Serves a machine that has taken such a transition once. `running` has the keys of its invocations. */
  async function enterAgain(reenter: boolean) {
    const running = new Set<string>();
    const src = fromCallback(({ self }) => {
      running.add(self.sessionId);
      return () => running.delete(self.sessionId);
    });
    const count = (field: string) => assign({ [field]: ({ context }: Any) => context[field] + 1 });
    const working = {
      entry: count('entries'),
      exit: count('exits'),
      invoke: { src },
      after: { 3600000: { actions: count('timeouts') } },
      on: { AGAIN: { target: 'last', reenter } },
    };
    const served = await serve(
      machine({
        context: { entries: 0, exits: 0, timeouts: 0 },
        initial: 'open',
        states: {
          open: {
            initial: 'working',
            on: { CLOSE: 'closed' },
            states: { working, last: { type: 'history' } },
          },
          closed: { on: { END: 'ended' } },
          ended: { type: 'final' },
        },
      }),
    );
    await expect.poll(() => running.size, PATIENT).toBe(1);
    const [first] = running;
    await served.actor.send({ type: 'AGAIN' });
    const runs = (keys: unknown[]) =>
      expect.poll(() => [...running].sort(), PATIENT).toEqual(keys.toSorted());
    const keys = (await served.actor.getSnapshot())?.invocations.map(({ key }) => key) ?? [];
    return { ...served, first, keys, runs };
  }

  it.each([true, ...soakOnly(false)])(
    'is entered again without an exit, as in XState (restarts: %s)',
    async (restarts) => {
      const { actor, restart, reaches, first, keys, runs } = await enterAgain(false);
      if (restarts) await restart();
      expect(new Set(keys).size).toBe(2);
      await runs(keys);
      await actor.fire();
      await actor.fire();
      await reaches({ context: { entries: 2, exits: 0, timeouts: 2 }, timers: [] });
      await actor.send({ type: 'CLOSE' });
      if (restarts) await restart();
      await runs([first]);
      await actor.send({ type: 'END' });
      await runs([]);
    },
  );

  it('is exited first with `reenter`', async () => {
    const { actor, reaches, keys, runs } = await enterAgain(true);
    await reaches({ context: { entries: 2, exits: 1 }, timers: { length: 1 }, invocations: { length: 1 } });
    await runs(keys);
    await actor.send({ type: 'CLOSE' });
    await runs([]);
  });
});
