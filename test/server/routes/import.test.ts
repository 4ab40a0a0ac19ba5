import { expect, it } from 'vitest';
import {
  type AnyActorRef,
  type AnyStateMachine,
  assign,
  createActor,
  createMachine,
  fromPromise,
  fromTransition,
  raise,
  SimulatedClock,
  sendTo,
} from 'xstate';
import { startTestNode } from '../../../src/main/testing.ts';
import type { Authorize } from '../../../src/server/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 20 };
const DAY = 86_400_000;
const EXPIRY = `xstate.after.${DAY}.ticket.parked`;
const asJson = (value: unknown) => JSON.parse(JSON.stringify(value));

function buildTicket() {
  const calls: unknown[] = [];
  const task = createMachine({
    id: 'task',
    context: ({ input }) => input as never,
    entry: () => calls.push('task'),
    initial: 'open',
    states: {
      open: {
        after: { [DAY]: 'late' },
        on: {
          FINISH: { target: 'finished', actions: sendTo(({ context }) => context.parent, { type: 'COUNT' }) },
        },
      },
      late: {},
      finished: {},
    },
  });
  const tally = fromTransition((count: number) => count + 1, 0);
  const bill = fromPromise(async ({ input }) => calls.push(input));
  const ticket: AnyStateMachine = createMachine(
    {
      id: 'ticket',
      meta: { indexes: { tasks: ({ context }: { context: { tasks: unknown[] } }) => context.tasks.length } },
      context: { tasks: [] as never[], at: new Date(7) },
      entry: () => calls.push('ticket'),
      invoke: { id: 'tally', src: 'tally', systemId: 'tally' },
      initial: 'working',
      on: {
        ADD: {
          actions: assign({
            tasks: ({ context, spawn, self }) => [
              ...context.tasks,
              spawn('task', { input: { parent: self } }) as never,
            ],
          }),
        },
        FINISH: { actions: sendTo(({ context }) => context.tasks[0] as never, { type: 'FINISH' } as never) },
        COUNT: { actions: sendTo(({ system }) => system.get('tally'), { type: 'ONE' }) },
        LATER: { actions: raise({ type: 'COUNT', by: 2 } as { type: string }, { delay: DAY, id: 'later' }) },
        BILL: '.billing',
        CLOSE: '.closed',
      },
      states: {
        working: {
          initial: 'draft',
          on: { PARK: 'parked' },
          states: { draft: { on: { NEXT: 'review' } }, review: {}, last: { type: 'history' } },
        },
        parked: { after: { [DAY]: 'closed' }, on: { RESUME: 'working.last' } },
        billing: { invoke: { id: 'bill', src: 'bill', input: 'card', onDone: 'closed', onError: 'parked' } },
        closed: { type: 'final' },
      },
      output: 'result',
    },
    { actors: { task, tally, bill } },
  );
  const persistAfter = (...types: string[]) => {
    const local = createActor(ticket, { clock: new SimulatedClock() }).start();
    for (const type of types) local.send({ type });
    calls.length = 0;
    return local.getPersistedSnapshot();
  };
  return { ticket, calls, persistAfter };
}

it('continues a snapshot with its children, refs and history, runs no action, and gives it back to XState', async () => {
  const { ticket, calls, persistAfter } = buildTicket();
  const { client, restart } = await ownNodes({ ticket });
  const actor = client.actor('ticket', 'a');
  expect(await actor.export()).toBeUndefined();
  const snapshot = persistAfter('ADD', 'COUNT', 'NEXT', 'PARK');
  const first = await actor.create({ snapshot, idempotencyKey: 'move' });
  expect(first).toMatchObject({ value: 'parked', context: { at: new Date(7) } });
  expect(await actor.create({ snapshot, idempotencyKey: 'move' })).toEqual(first);
  await expect(actor.create({ snapshot })).rejects.toMatchObject({ status: 409 });
  expect(await client.actors('ticket', { where: { tasks: 1 } })).toMatchObject([{ id: 'a' }]);
  const expected = asJson(snapshot);
  expected.children[expected.context.tasks[0].id].snapshot.context.parent = { path: [] };
  expect(asJson(await actor.export()).snapshot).toMatchObject(expected);

  await restart();
  await actor.send({ type: 'FINISH' });
  expect(calls).toEqual([]);
  await actor.send({ type: 'ADD' });
  const local = createActor(ticket, { snapshot: (await actor.export())?.snapshot as never }).start();
  local.send({ type: 'RESUME' });
  const { value, context, children } = local.getSnapshot();
  expect(value).toEqual({ working: 'review' });
  expect(context.at).toEqual(new Date(7));
  expect(context.tasks.map((task: typeof local) => task.getSnapshot().value)).toEqual(['finished', 'open']);
  expect(children.tally.getSnapshot().context).toBe(2);
  expect((await actor.send({ type: 'RESUME' })).value).toEqual(value);

  await actor.send({ type: 'LATER' });
  const exported = await actor.export();
  expect(exported?.timers).toMatchObject([
    { child: [context.tasks[1].id] },
    { event: { by: 2 }, id: 'later' },
  ]);
  await actor.delete();
  await actor.create(exported);
  expect(await actor.export()).toEqual(exported);

  const done = await client.actor('ticket', 'b').create({ snapshot: persistAfter('ADD', 'CLOSE') });
  expect(done).toMatchObject({ status: 'done', output: 'result' });
});

it('keeps maps, sets, large integers and bytes if an export goes through JSON.stringify', async () => {
  const context = {
    map: new Map([['at', new Date(5)]]),
    set: new Set([1]),
    bytes: [Uint8Array.of(1, 255), Buffer.from('hé'), Uint8Array.of(7).buffer],
    large: 2n ** 70n,
  };
  const { client } = await ownNodes({ box: createMachine({ id: 'box', context }) });
  await client.actor('box', 'a').create();
  const copy = await client.actor('box', 'b').create(asJson(await client.actor('box', 'a').export()));
  expect(copy.context).toStrictEqual(context);
});

it('fires a timer at the given deadline, and otherwise after its whole delay', async () => {
  const { ticket, persistAfter } = buildTicket();
  const node = await startTestNode({ actors: { ticket } });
  const snapshot = persistAfter('PARK');
  await node.create('ticket', 'whole', { snapshot });
  const due = (await node.get('ticket', 'whole'))?.timers[0]?.due as number;
  await node.create('ticket', 'half', { snapshot, timers: [{ event: EXPIRY, due: due - DAY / 2 }] });
  await node.create('ticket', 'overdue', { snapshot, timers: [{ event: EXPIRY, due: 1 }] });
  await node.create('ticket', 'fired', { snapshot, timers: [{ event: EXPIRY, due: null }] });
  expect((await node.get('ticket', 'fired'))?.timers).toEqual([]);
  const listAfter = async (time: string) => {
    await node.advance(time);
    return Promise.all(['overdue', 'half', 'whole'].map(async (id) => (await node.get('ticket', id))?.value));
  };
  expect(await listAfter('11 hours')).toEqual(['closed', 'parked', 'parked']);
  expect(await listAfter('12 hours')).toEqual(['closed', 'closed', 'parked']);
  expect(await listAfter('2 hours')).toEqual(['closed', 'closed', 'closed']);
  await node.stop();
});

it('reruns a pending promise only if the caller requests it', async () => {
  const { ticket, calls, persistAfter } = buildTicket();
  const { client } = await ownNodes({ ticket });
  const snapshot = persistAfter('BILL');
  const actor = client.actor('ticket', 'a');
  await expect(actor.create({ snapshot })).rejects.toThrow('snapshot.children.bill: this promise is open');
  expect((await client.actor('ticket', 'b').create({ snapshot, promises: 'fail' })).value).toBe('parked');
  await actor.create({ snapshot, promises: 'restart' });
  await expect.poll(async () => (await actor.getSnapshot())?.value, PATIENT).toBe('closed');
  expect(calls).toEqual(['card']);
});

it('refuses a snapshot that does not fit, with its path', async () => {
  const { ticket, persistAfter } = buildTicket();
  const { ask, client } = await ownNodes({ ticket });
  const good = asJson({ snapshot: persistAfter('ADD', 'PARK'), timers: [{ event: EXPIRY, due: 5 }] });
  const task = `snapshot/children/${good.snapshot.context.tasks[0].id}`;
  const edits: [path: string, value: unknown, reported?: string][] = [
    ['input', {}],
    ['promises', true],
    ['snapshot', '{}'],
    ['snapshot/status', 'error'],
    ['snapshot/status', 'done'],
    ['snapshot/value', { working: 'last' }],
    ['snapshot/value', 'billing', 'snapshot/children/bill'],
    ['snapshot/context', undefined],
    ['snapshot/context/tasks/0', { xstate$$type: 1, id: 'gone' }],
    ['snapshot/context/tasks/0', { xstate$$type: 1, id: 'tally', path: ['gone'] }],
    ['snapshot/actorum', { version: '2' }, 'snapshot/actorum/version'],
    ['snapshot/actorum', { values: { places: [], unset: [], tagged: '?' } }, 'snapshot/actorum/values'],
    // Format 16 had another encoding, which is also JSON.
    ['snapshot/actorum', { values: { places: [], unset: [] } }, 'snapshot/actorum/values/tagged'],
    ['snapshot/historyValue/ticket.parked', []],
    ['snapshot/historyValue/ticket.working.last/0', { id: 'ticket.parked' }],
    ['snapshot/children/tally/src', 'bill'],
    [`${task}/src`, 'constructor'],
    [`${task}/src`, 'tally', `${task}/snapshot`],
    [`${task}/systemId`, 'tally'],
    [`${task}/snapshot/value`, 'gone'],
    ['timers/0/event', 'xstate.after.1.ticket.parked'],
    ['timers/0/event', 'UNKNOWN'],
    ['timers/0/due', 'soon'],
    ['timers/0/child', ['gone']],
    ['timers/0/to', 'tally'],
  ];
  for (const [path, value, reported = path] of edits) {
    const given = asJson(good);
    const names = path.split('/');
    names.slice(0, -1).reduce((part, name) => part[name], given)[names.at(-1)!] = value;
    const { status, body } = await ask('PUT', '/actors/ticket/a', given);
    expect([status, body.path?.join('/')], body.text).toEqual([400, reported]);
  }
  await expect(client.actor('ticket', 'a').create({ snapshot: undefined as never })).rejects.toThrow(
    'options.snapshot is undefined',
  );
  expect((await ask('PUT', '/actors/ticket/a', good)).status).toBe(201);
});

it('needs create, replace and operate for an import, and backup and an unlimited read for an export', async () => {
  const { ticket, persistAfter } = buildTicket();
  const authorize: Authorize = ({ headers: { may = '' }, action }) =>
    action === 'read' && may.includes('part') ? { context: () => ({}) } : may.includes(action);
  const { ask } = await ownNodes({ ticket }, 1, { authorize });
  const put = async (may: string) =>
    (await ask('PUT', '/actors/ticket/a', { snapshot: persistAfter() }, { may })).status;
  const get = async (may: string) => (await ask('GET', '/actors/ticket/a/export', undefined, { may })).status;
  for (const may of ['create replace', 'create operate', 'replace operate']) expect(await put(may)).toBe(403);
  expect(await put('create replace operate')).toBe(201);
  expect(await Promise.all(['read', 'backup', 'backup part', 'backup read'].map(get))).toEqual([
    403, 403, 403, 200,
  ]);
});

it.each(['promise', 'machine'])('a copy cannot read the lost output of a %s either', async (kind) => {
  const output = () => ({ close() {} });
  const file =
    kind === 'promise'
      ? fromPromise(async () => output())
      : createMachine({ initial: 'done', states: { done: { type: 'final' } }, output });
  const scan: AnyStateMachine = createMachine(
    {
      context: { file: null as AnyActorRef | null, output: null },
      entry: assign({ file: ({ spawn }) => spawn('file', { id: 'file' }) }),
      initial: 'loading',
      states: {
        loading: { on: { 'xstate.done.actor.file': 'loaded' } },
        loaded: {
          on: { READ: { actions: assign({ output: ({ context }) => context.file?.getSnapshot().output }) } },
        },
      },
    },
    { actors: { file } },
  );
  const { ask } = await ownNodes({ scan });
  await ask('PUT', '/actors/scan/a', {});
  await ask('GET', '/actors/scan/a?state=loaded');
  const { body: exported } = await ask('GET', '/actors/scan/a/export');
  const readCopy = async (id: string) => {
    await ask('PUT', `/actors/scan/${id}`, exported);
    return (await ask('POST', `/actors/scan/${id}`, { type: 'READ' })).body;
  };
  expect((await readCopy('b')).text).toContain('output.close of the child "file" cannot be stored');
  expect((await ask('GET', '/actors/scan/b/export')).body).toEqual(exported);

  exported.snapshot.children.file.snapshot.output = 'filled in';
  expect((await readCopy('c')).context.output).toBe('filled in');
  exported.snapshot.children.file.actorum.lost = { status: 'no' };
  expect(await ask('PUT', '/actors/scan/d', exported)).toMatchObject({ status: 400 });
});
