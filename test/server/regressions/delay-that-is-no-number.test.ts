// XState takes a delay that is not a number for none, and NaN for 0, so a durable timer fired at once.
import { expect, it } from 'vitest';
import { type AnyStateMachine, createMachine, raise, sendTo, setup } from 'xstate';
import { check, scenario, startTestNode, testModel } from '../../../src/main/testing.ts';
import { Scenario } from '../../../src/server/testing/scenario/scenario.ts';
import { CALM, simulateActors } from '../testing/scenario/simulate.ts';

const HOURS = Temporal.Duration.from({ hours: 10 });
const DURATION_ERROR =
  'the delay "quiet" is a Temporal.Duration, but a delay is a number of milliseconds; convert it with duration.total(\'milliseconds\')';

function createMail(delay: unknown, waiting: object = { after: { quiet: 'sent' } }, initial = 'draft') {
  return setup({ delays: { quiet: () => delay as number } }).createMachine({
    id: 'mail',
    initial,
    states: { draft: { on: { GO: 'waiting' } }, waiting: { ...waiting, on: { SEND: 'sent' } }, sent: {} },
  }) as AnyStateMachine;
}

async function go(mail: AnyStateMachine): Promise<unknown> {
  await using node = await startTestNode({ actors: { mail }, logLevel: 'silent' });
  await node.send('mail', 'm', { type: 'GO' });
  return (await node.get('mail', 'm'))?.value;
}

it.each([
  [HOURS, DURATION_ERROR],
  [Number.NaN, 'the delay "quiet" is NaN'],
  [null, 'the delay "quiet" is null'],
  ['5000', 'the delay "quiet" is the string "5000"'],
  [5n, 'convert it with Number(value)'],
  [new Date(0), 'date.getTime() - Date.now()'],
  [Temporal.Instant.fromEpochMilliseconds(0), 'time.epochMilliseconds - Date.now()'],
])('a step fails if its delay is %s', (delay, text) => expect(go(createMail(delay))).rejects.toThrow(text));

it.each([
  [-5, 'sent'],
  [undefined, 'sent'],
  [Number.POSITIVE_INFINITY, 'waiting'],
])('the delay %s keeps its meaning', (delay, value) => expect(go(createMail(delay))).resolves.toBe(value));

it('so does a step with such a raise or sendTo, or with such a delay in an initial state or a child', async () => {
  const [event, options] = [{ type: 'SEND' }, { delay: () => Number.NaN }];
  for (const entry of [raise(event, options), sendTo(({ self }) => self, event, options)])
    await expect(go(createMail(0, { entry }))).rejects.toThrow('the delay of SEND is NaN');
  const eager = createMail(HOURS, undefined, 'waiting');
  await expect(go(eager)).rejects.toThrow(DURATION_ERROR);
  await expect(go(createMail(0, { invoke: { src: eager, onError: 'sent' } }))).rejects.toThrow(
    DURATION_ERROR,
  );
});

it('a migration to a state with such a delay fires nothing', async () => {
  await using node = await startTestNode({ actors: { mail: createMail(0) }, logLevel: 'silent' });
  await node.create('mail', 'm');
  const migrate = (state: object) => ({ ...state, value: 'waiting' });
  const config = { ...createMail(0).config, version: '2', meta: { migrate } };
  await node.restart({ actors: { mail: createMachine(config, { delays: { quiet: () => Number.NaN } }) } });
  await node.advance('1 day');
  await expect(node.send('mail', 'm', { type: 'SEND' })).rejects.toThrow('the delay "quiet" is NaN');
});

it('testModel, check and sim report it', async () => {
  const mail = createMail(HOURS);
  const shown = 'is a Temporal.Duration, but a delay is a number of milliseconds';
  await expect(testModel({ machine: mail, implementation: mail })).rejects.toThrow(shown);
  await expect(testModel({ machine: createMail(5), implementation: mail })).rejects.toThrow(shown);
  const options = { actors: { mail: { machine: mail } }, events: { mail: [{ type: 'GO' }] } };
  expect(JSON.stringify(check(scenario(options)))).toContain(shown);
  expect(JSON.stringify(simulateActors(new Scenario(options), 1, CALM).failure)).toContain(shown);
});
