import { readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { handle, protocol, reply, rpc } from '../../../src/core/maelstrom/protocol/index.ts';
import { testModel } from '../../../src/tools/model-test/index.ts';
import { pathsOf } from '../../../src/tools/paths/index.ts';
import { SOAK } from '../../support/more.ts';
import { failingSteps } from './support.ts';

const folder = new URL('../../../examples/protocols/', import.meta.url);
/** These have random timeouts, messages at their start, an `rpc`, a clock and a random id. */
const SAMPLE = ['raft.ts', 'three-phase-commit.ts', 'txn-list-append.ts', 'lww.ts', 'unique-ids.ts'];

it.for(SOAK ? readdirSync(folder).filter((file) => file.endsWith('.ts')) : SAMPLE)(
  '%s passes against itself',
  async (file) => {
    const subject = (await import(new URL(file, folder).href)).default;
    const limits = SOAK ? {} : { maxSteps: 300, maxStates: 100 };
    const { covered } = await testModel({ protocol: subject, implementation: subject, ...limits });
    expect(covered.filter((name) => name.includes('transition '))).not.toEqual([]);
  },
);

type Step = { context: { peers: string[]; log: { request: never }[] }; event: { index: number } };

/** Replies to a write once a backup has acknowledged its entry. */
function createPrimary({
  isGuarded = false,
  copy = ({ event }: Step): object => ({ type: 'copied', index: event.index }),
}) {
  const node = createMachine({
    context: ({ input }: never) => ({
      peers: Object(input).nodes.filter((id: string) => id !== Object(input).id),
      log: [],
    }),
    on: {
      put: {
        guard: ({ context }: Step) => context.log.length < 2,
        actions: handle(({ context: { peers, log }, event, send }) => {
          send(peers, { type: 'copy', index: log.length } as never);
          return { log: [...log, { request: event }] };
        }),
      },
      copy: { actions: reply(copy as never) },
      copied: {
        guard: ({ context, event }: Step) => !isGuarded || event.index < context.log.length,
        actions: reply(({ context, event }: never) => Object(context).log[Object(event).index].request, {
          type: 'put_ok',
        } as never),
      },
    },
  } as never);
  return protocol({ node, requests: [['n1', { type: 'put' }]] } as never);
}

it('a protocol that throws on an answer without a request has paths, and the report lists the step', async () => {
  const primary = createPrimary({});
  const { paths, report } = pathsOf(primary);
  const sent = paths.flatMap(({ steps }) =>
    steps.flatMap(({ emitted }) => emitted.map(({ body }) => body.type)),
  );
  expect(sent).toContain('put_ok');
  expect(report).toMatch(/No cluster may produce them.*\n\nA step throws: .*\nafter: copied/);
  expect((await testModel({ protocol: primary, implementation: primary })).uncovered).toEqual([]);
});

it('an implementation may throw on such an answer, but not on a request', async () => {
  const guarded = createPrimary({ isGuarded: true });
  const { report } = await testModel({ protocol: guarded, implementation: createPrimary({}), maxSteps: 60 });
  expect(report).toContain('throws on answers to messages that it has not sent');
  const broken = createPrimary({ copy: ({ context }) => context.log[5]!.request });
  const failure = await testModel({ protocol: guarded, implementation: broken }).catch((error) => error);
  expect(failingSteps(failure)).toMatch(/^copy \{[^}]*\}$/);
});

it("an rpc gets the replies of Maelstrom's services, whatever its state is called", async () => {
  const client = { src: 'c1', msg_id: 1 };
  const createReader = (state: string, onMissing: object) => {
    const invoke = {
      src: rpc,
      input: { dest: 'lin-kv', body: { type: 'read', key: 'x' } },
      onDone: { target: 'idle', actions: reply(client, { type: 'read_ok' } as never) },
      onError: { target: 'idle', actions: reply(client, onMissing as never) },
    };
    const node = createMachine({
      initial: 'idle',
      states: { idle: { on: { read: state } }, [state]: { invoke } },
    } as never);
    return protocol({ node, requests: [['n1', { type: 'read' }]] } as never);
  };
  const reference = createReader('asking', { type: 'error', code: 20 });
  await testModel({
    protocol: reference,
    implementation: createReader('reading', { type: 'error', code: 20 }),
  });
  await expect(
    testModel({ protocol: reference, implementation: createReader('reading', { type: 'error', code: 11 }) }),
  ).rejects.toThrow('their messages at [0].body.code');
});
