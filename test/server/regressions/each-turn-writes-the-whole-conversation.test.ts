// An agent passes its messages to each call of its model. That input was a second copy in the row, and PostgreSQL got
// the whole row with each step, so a conversation wrote quadratically. The conformance suite repeats this file.
import { randomBytes } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { type AnyStateMachine, assign, createMachine, fromPromise, raise, sendTo } from 'xstate';
import { SOAK } from '../../support/more.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';
import { countWrites } from '../support/count-writes.ts';

ignoreStalls();

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Any = any;

const PATIENT = { timeout: 60_000, interval: 10 };
const createMessage = (length = 1000) => ({ text: `ä😀"${randomBytes(length / 2).toString('hex')}` });
const createMessages = (count: number, length?: number) =>
  Array.from({ length: count }, () => createMessage(length));

/** Its model notes each input, and answers when the test says so. */
function createAgent(messages: readonly object[], config: object = {}) {
  const calls: { readonly input: Any; resolve(message: object): void }[] = [];
  const model = fromPromise(({ input }) => new Promise((resolve) => calls.push({ input, resolve })));
  const append = assign({ messages: ({ context, event }: Any) => [...context.messages, event.output] });
  const input = ({ context }: Any) => ({ system: 'Be brief.', messages: context.messages });
  const editInPlace = ({ context }: Any) => {
    context.messages[0].text = 'edited';
  };
  const machine: AnyStateMachine = createMachine(
    {
      id: 'agent',
      context: () => ({ messages: structuredClone(messages) }),
      initial: 'thinking',
      states: {
        thinking: { invoke: { src: 'model', input, onDone: { target: 'acting', actions: append } } },
        acting: { on: { NEXT: 'thinking' } },
      },
      on: { EDIT: { actions: editInPlace }, CLEAR: { actions: assign({ messages: [] }) } },
      ...config,
    } as Any,
    { actors: { model } },
  );
  const nextCall = async () => {
    await expect.poll(() => calls.length, PATIENT).toBeGreaterThan(0);
    return calls.shift()!;
  };
  return { machine, nextCall };
}

/** Makes an agent the child of a root that forwards all events. */
function nest(agent: AnyStateMachine): AnyStateMachine {
  const forward = sendTo('agent', ({ event }: Any) => event);
  const on = { NEXT: { actions: forward }, EDIT: { actions: forward }, CLEAR: { actions: forward } };
  return createMachine({ invoke: { id: 'agent', src: 'agent' }, on } as Any, { actors: { agent } });
}

const AGENTS = [
  ['an agent', (agent: AnyStateMachine) => agent, {}],
  ['an agent without a history', (agent: AnyStateMachine) => agent, { meta: { history: 0 } }],
  ['a child agent', nest, {}],
] as const;

it.each(SOAK ? AGENTS : AGENTS.slice(0, 1))(
  'the turns of %s write what they add, also after a restart',
  async (_, wrap, config) => {
    const messages = createMessages(10, 20_000);
    const { machine, nextCall } = createAgent(messages, config);
    const { client, restart } = await ownNodes({ t: wrap(machine) });
    const actor = client.actor('t', 'a');
    await actor.create();
    await nextCall();
    const takeCount = countWrites();
    await restart();
    takeCount();
    for (let turn = 0; turn < 8; turn += 1) {
      const { input, resolve } = await nextCall();
      expect(input.messages).toEqual(messages);
      resolve(messages[messages.push(createMessage()) - 1] as object);
      await expect.poll(async () => (await actor.getSnapshot())?.invocations, PATIENT).toEqual([]);
      await actor.send({ type: 'NEXT' });
    }
    const count = takeCount();
    expect(count).toBeGreaterThan(8 * 1000);
    expect(count).toBeLessThan(8 * 15_000);
  },
);

it.each([
  ['the root', (agent: AnyStateMachine) => agent],
  ['a child machine', nest],
])('a call keeps the input that it shares with %s, whatever happens to the context', async (_, wrap) => {
  const messages = [...createMessages(20), { at: new Date(5), image: Uint8Array.from(randomBytes(3000)) }];
  const { machine, nextCall } = createAgent(messages);
  const { client, restart } = await ownNodes({ t: wrap(machine) });
  const actor = client.actor('t', 'a');
  const expectInput = async () =>
    expect((await nextCall()).input).toStrictEqual({ system: 'Be brief.', messages });
  await actor.create();
  await expectInput();
  await actor.send({ type: 'EDIT' });
  await actor.pause();
  await actor.resume();
  await restart();
  await expectInput();
  await client.actor('t', 'copy').create({ ...(await actor.export()), promises: 'restart' } as Any);
  await expectInput();
  await client.actor('t', 'copy').delete();
  await actor.send({ type: 'CLEAR' });
  await restart();
  await expectInput();
});

it('a call of a suspended actor runs again with its input', async () => {
  const messages = createMessages(20);
  const failOnce = vi.fn().mockImplementationOnce(() => expect.unreachable('a bug'));
  const on = { START: { actions: raise({ type: 'DUE' }, { delay: 1 }) }, DUE: { actions: () => failOnce() } };
  const { machine, nextCall } = createAgent(messages, { on });
  const { client } = await ownNodes({ t: machine }, 1, { logLevel: 'silent' });
  const actor = client.actor('t', 'a');
  await actor.create();
  await nextCall();
  await actor.send({ type: 'START' });
  await expect.poll(async () => (await actor.getSnapshot())?.status, PATIENT).toBe('error');
  await actor.retry();
  expect((await nextCall()).input.messages).toEqual(messages);
});

it('a migration of the context does not change the input of an open call', async () => {
  const messages = createMessages(20);
  const old = createAgent(messages);
  const reverse = ({ value, context }: Any) => ({ value, context: { messages: context.messages.reverse() } });
  const next = createAgent([], { version: '2', meta: { migrate: { '': reverse } } });
  const { client, restart } = await ownNodes({ t: old.machine });
  await client.actor('t', 'a').create();
  await old.nextCall();
  await restart({ t: next.machine });
  expect((await next.nextCall()).input.messages).toEqual(messages);
  expect((await client.actor('t', 'a').getSnapshot())?.context.messages).toEqual(messages.toReversed());
});

it('an input that repeats the context does not count toward the limit on size', async () => {
  const { machine, nextCall } = createAgent(createMessages(3, 1_000_000));
  const { client } = await ownNodes({ t: machine });
  expect((await client.actor('t', 'a').create()).status).toBe('active');
  expect((await nextCall()).input.messages).toHaveLength(3);
});
