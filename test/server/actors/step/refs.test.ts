import { describe, expect, it } from 'vitest';
import {
  type AnyStateMachine,
  assign,
  createActor,
  createMachine,
  emit,
  fromCallback,
  fromPromise,
  sendTo,
  setup,
  spawnChild,
  stopChild,
} from 'xstate';
import { ActorSnapshot } from '../../../../src/client/snapshots.ts';
import { toRichJson } from '../../../../src/server/actors/model/tagged-json.ts';
import { formatHistoryItem } from '../../../../src/server/actors/step/history.ts';
import { MemoryOwner } from '../memory-owner.ts';

/** Refs, `self` and `system` across the copies of an actor, and other details in which it must equal XState. */

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Args = any;
const machineOf = (config: object, actors: object = {}) =>
  setup({ actors: actors as never }).createMachine({
    id: 't',
    ...config,
  } as never) as unknown as AnyStateMachine;
const note = (read: (args: Args) => unknown) =>
  assign({ notes: (args: Args) => [...(args.context.notes ?? []), read(args)] });
const NOTE = { actions: note(({ event }) => event.value) };

/** The notes of a new actor after these events, with a failover before each if asked for. */
async function notesAfter(machine: AnyStateMachine, events: readonly string[] = [], failsOver = false) {
  const owner = new MemoryOwner([machine]);
  await owner.create('t/a');
  for (const type of events) {
    if (failsOver) await owner.restart();
    await owner.send('t/a', { type });
  }
  expect(owner.notices).toEqual([]);
  return (owner.readActor('t/a') as Args).context.notes;
}

describe('a ref keeps its identity', () => {
  it('when a callback sends it, so that the machine can stop that child', async () => {
    const job = fromCallback(({ self, sendBack }) => sendBack({ type: 'ENDED', jobs: new Set([{ self }]) }));
    const sender = ({ event }: Args) => [...event.jobs][0].self;
    const actions = [stopChild(sender), note((args) => [args.context.job === sender(args)])];
    const machine = machineOf(
      { context: ({ spawn }: Args) => ({ job: spawn('job') }), on: { ENDED: { actions } } },
      { job },
    );
    expect(await notesAfter(machine)).toEqual([[true]]);
  });

  it('in the output of a promise, also if it names another actor', async () => {
    const machine = machineOf({
      context: ({ system, self }: Args) => ({ other: (system ?? self.system).get('t/b') }),
      invoke: {
        src: fromPromise(async ({ input, system }: Args) => [input, system.get('t/b')]),
        input: ({ self }: Args) => self,
        onDone: {
          actions: note(({ event, self, context }) => [
            event.output[0] === self,
            event.output[1] === context.other,
          ]),
        },
      },
    });
    expect(await notesAfter(machine)).toEqual([[true, true]]);
  });

  it('when a callback gets it in several steps, also for a child that is younger than the callback', async () => {
    const hub = fromCallback(({ receive, sendBack, system }) => {
      const members = new Set<unknown>();
      receive(({ ref }: Args) => {
        members.add(ref).add(system.get('young'));
        sendBack({ type: 'NOTE', value: members.size });
      });
    });
    const machine = machineOf(
      {
        context: {},
        invoke: { id: 'hub', src: 'hub' },
        on: {
          NOTE,
          SPAWN: { actions: assign({ young: ({ spawn }: Args) => spawn('young', { systemId: 'young' }) }) },
          JOIN: { actions: sendTo('hub', ({ context }: Args) => ({ type: 'JOIN', ref: context.young })) },
        },
      },
      { hub, young: createMachine({}) },
    );
    expect(await notesAfter(machine, ['SPAWN', 'JOIN', 'JOIN'])).toEqual([1, 1]);
  });
});

describe('a systemId', () => {
  const reporter = (to: string) =>
    createMachine({
      on: { WORK: { actions: sendTo(({ system }) => system.get(to), { type: 'NOTE', value: to } as never) } },
    });

  it("in the machine's meta addresses the root actor", async () => {
    const machine = machineOf({
      meta: { systemId: 'root' },
      context: {},
      invoke: { id: 'worker', src: reporter('root') },
      on: { GO: { actions: sendTo('worker', { type: 'WORK' }) }, NOTE },
    });
    expect(await notesAfter(machine, ['GO', 'GO'], true)).toEqual(['root', 'root']);
    expect(() => new MemoryOwner([machineOf({ meta: { systemId: 1 } })])).toThrow('meta.systemId of t is 1');
  });

  it('of a running invocation is updated by a deploy', async () => {
    const machine = (systemId?: string) =>
      machineOf(
        {
          context: {},
          invoke: { id: 'child', src: 'child', systemId },
          on: { GO: { actions: note(({ system }) => Object.keys(system.getAll())) } },
        },
        { child: createMachine({}) },
      );
    const owner = new MemoryOwner([machine()]);
    for (const systemId of [undefined, 'first', 'second']) {
      await owner.restart(machine(systemId));
      await owner.send('t/a', { type: 'GO' });
    }
    expect(owner.readActor('t/a')?.context).toEqual({ notes: [[], ['first'], ['second']] });
  });

  it.each([
    ['with an id', 'child', ['a', 'b'], [['name', 'a']]],
    ['with inline logic', createMachine({}), ['a', 'b'], [['name', 'a']]],
    ['without an id', 'child', [undefined], [['name', 'x:1']]],
    ['unless two children could have it', 'child', [undefined, undefined], []],
  ])('that a deploy adds reaches a spawned child %s', async (_, src, [first, ...others], expected) => {
    const list = ({ system }: Args) =>
      Object.entries<Args>(system.getAll()).map(([name, { id }]) => [name, id]);
    const spawn = (options: object) => spawnChild(src as never, options as never);
    const machine = (systemId?: string) =>
      machineOf(
        {
          context: {},
          entry: [spawn({ id: first, systemId }), ...others.map((id) => spawn({ id }))],
          on: { GO: { actions: note(list) } },
        },
        { child: createMachine({}) },
      );
    const owner = new MemoryOwner([machine()]);
    await owner.create('t/a');
    await owner.restart(machine('name'));
    await owner.send('t/a', { type: 'GO' });
    expect((await owner.send('t/a', { type: 'GO' })).context).toEqual({ notes: [expected, expected] });
  });
});

describe('an invocation', () => {
  it('emits to the listeners of its ref', async () => {
    const upload = fromCallback(({ receive, emit: tell }: Args) =>
      receive(() => tell({ type: 'progress', value: 50 })),
    );
    const watch = fromCallback(({ system, sendBack }: Args) => {
      const { unsubscribe } = system
        .get('upload')
        .on('progress', ({ value }: Args) => sendBack({ type: 'NOTE', value }));
      return unsubscribe;
    });
    const machine = machineOf({
      context: {},
      invoke: [{ id: 'upload', systemId: 'upload', src: upload }, { src: watch }],
      on: { GO: { actions: sendTo('upload', { type: 'GO' }) }, NOTE },
    });
    expect(await notesAfter(machine, ['GO', 'GO'])).toEqual([50, 50]);
  });

  const using = (use: (args: Args) => unknown) =>
    machineOf(
      {
        meta: { systemId: 'root' },
        context: { n: 0 },
        invoke: {
          id: 'user',
          src: fromCallback((args: Args) =>
            args.receive(() => args.sendBack({ type: 'NOTE', value: use(args) })),
          ),
          onError: { actions: note(({ event }) => event.error.message) },
        },
        on: {
          GO: {
            actions: [
              assign({ n: 1, young: ({ spawn }: Args) => spawn('young', { systemId: 'young' }) }),
              sendTo('user', { type: 'GO' }),
            ],
          },
          NOTE,
        },
      },
      { young: createMachine({}) },
    );

  it.each<[string, (args: Args) => unknown, unknown]>([
    ['system.getAll', ({ system }) => Object.keys(system.getAll()), ['root', 'young']],
    ['getPersistedSnapshot', ({ self }) => self._parent.getPersistedSnapshot().context.n, 1],
    ['select', ({ self }) => self._parent.select(({ context }: Args) => context.n).get(), 1],
    ['system.get', ({ self, system }) => system.get('root') === self._parent, true],
  ])('sees the latest step through %s', async (_, use, value) => {
    expect(await notesAfter(using(use), ['GO'])).toEqual([value]);
  });

  it.each<[string, (args: Args) => unknown]>([
    ['stop does not work', ({ system }) => system.get('root').stop()],
    ['system.inspect does not work', ({ system }) => system.inspect(() => {})],
    ['system.getSnapshot does not work', ({ system }) => system.getSnapshot()],
    ['schedule does not work', ({ system, self }) => system.scheduler.schedule(self, self, { type: 'A' }, 1)],
    ['createActor without "parent"', ({ self }) => createActor(createMachine({}), { parent: self })],
  ])('gets an explanatory error for an unsupported call: %s', async (text, use) => {
    expect(await notesAfter(using(use), ['GO'])).toEqual([expect.stringContaining(text)]);
  });
});

it('of two competing always transitions, that of the state which was entered first wins', async () => {
  const region = (name: string, initial: string) => ({
    initial,
    states: {
      idle: { on: { ASK: 'ready' } },
      ready: {
        always: { guard: ({ context }: Args) => context.isGo, target: '#t.ended', actions: note(() => name) },
      },
    },
  });
  const regions = { late: region('late', 'idle'), early: region('early', 'ready') };
  const machine = machineOf({
    context: {},
    initial: 'open',
    states: {
      open: { type: 'parallel', on: { GO: { actions: assign({ isGo: true }) } }, states: regions },
      ended: {},
    },
  });
  expect(await notesAfter(machine, ['ASK', 'GO'])).toEqual(['early']);
});

it.each([null, undefined, 0])('the client shows the output %s', async (output) => {
  const owner = new MemoryOwner([
    machineOf({ initial: 'end', states: { end: { type: 'final' } }, output: () => output }),
  ]);
  await owner.create('t/a');
  expect(new ActorSnapshot(JSON.parse(toRichJson(owner.rows.get('t/a')?.[1].view ?? ''))).output).toBe(
    output,
  );
});

it.each(['rejects', 'resolves'])(
  'no credential of a request is committed when its promise %s',
  async (end) => {
    const config = {
      method: 'get',
      url: 'https://a.test/?token=s3cret',
      headers: { 'x-key': 's3cret' },
      adapter() {},
    };
    const response = { status: 503, headers: { 'set-cookie': 's3cret' }, config, data: { retry: true } };
    const error = Object.assign(new Error(`GET ${config.url} failed`), {
      config,
      response,
      toJSON: () => ({ config }),
    });
    const keep = [
      assign({ error: ({ event }: Args) => event.error }),
      emit(({ event }: Args) => ({ ...event, type: 'failed' })),
    ];
    const src = fromPromise(() => (end === 'rejects' ? Promise.reject(error) : Promise.resolve(response)));
    const owner = new MemoryOwner([
      machineOf({ context: {}, invoke: { src, onDone: {}, onError: { actions: keep } } }),
    ]);
    await owner.create('t/a');
    const { step, row, emitted = '[]' } = owner.committed.at(-1) ?? {};
    const item = JSON.parse(
      formatHistoryItem(1, { cause: step?.cause ?? '{}', view: toRichJson(row?.view ?? '{}'), emitted }),
    );
    const shown = { status: 503, data: { retry: true } };
    expect(item).toMatchObject(
      end === 'rejects'
        ? { status: 'active', context: { error: { response: shown } }, event: { error: { response: shown } } }
        : { event: { output: shown } },
    );
    expect(JSON.stringify(owner.committed)).not.toContain('s3cret');
  },
);

describe('a machine keeps the failure of a promise', () => {
  class ApiError {
    message = 'declined';
    retry = () => {};
  }
  const errorWith = (fields: object) => Object.assign(new Error('declined'), fields);
  const headers = { 'x-tenant': 's3cret' };

  it.each<[string, unknown, object]>([
    ['plain JSON', { code: 5, config: { headers } }, { code: 5, leftOut: ['config.headers.*'] }],
    ['an instance that is no Error', new ApiError(), { message: 'declined', leftOut: ['retry'] }],
    ['a Response', new Response('', { status: 503, headers }), { status: 503 }],
    [
      'a large body',
      errorWith({ response: { status: 500, page: 'x'.repeat(5e6), bytes: Buffer.alloc(200_000) } }),
      { response: { status: 500 }, leftOut: ['response.page', 'response.bytes'] },
    ],
    [
      'a large list',
      errorWith({ response: { status: 500, rows: Array(5000).fill('x'.repeat(1000)) } }),
      { response: { status: 500 }, leftOut: ['response.rows'] },
    ],
    [
      'credentials in other places',
      errorWith({
        metadata: new Map([['authorization', 's3cret']]),
        options: { header: headers, pass: 's3cret', jwt: 's3cret', signingKey: 's3cret' },
        texts: [
          'client_secret=s3cret&a=1',
          'Server=a;Pwd=s3cret;',
          'Basic s3cret==',
          'GET /\r\nCookie: a=s3cret',
        ],
        hint: 'Basic authentication has failed',
      }),
      { hint: 'Basic authentication has failed' },
    ],
  ])('that is %s', async (_, failure, error) => {
    const onError = { actions: assign({ error: ({ event }: Args) => event.error }) };
    const src = fromPromise(() => Promise.reject(failure));
    const owner = new MemoryOwner([machineOf({ context: {}, invoke: { src, onError }, on: { NOTE } })]);
    await owner.create('t/a');
    expect(await owner.send('t/a', { type: 'NOTE' })).toMatchObject({ status: 'active', context: { error } });
    expect(JSON.stringify(owner.committed)).not.toContain('s3cret');
  });
});
