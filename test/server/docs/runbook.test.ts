import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { loadModule } from '../../../src/core/platform/load-module.ts';
import { BUNDLE } from '../../end-to-end/node-process.ts';
import { SOAK } from '../../support/more.ts';
import { ownNodes } from '../own-nodes.ts';

/** Runs the commands of docs/operate.md in a shell, one after the other, against the incident that the page describes. */

const METRICS = /^## Metrics.*?(?=^## )/ms.exec(readFileSync('docs/monitor.md', 'utf8'))![0];
const PAGE = readFileSync('docs/operate.md', 'utf8') + METRICS;
const PATIENT = { timeout: 60_000 };

const orderText = ({ version = '1', paid = 'paid', receipt = 'event.output.id', migrate = 'undefined' }) => `
import { assign, fromPromise, setup } from 'xstate';
const charge = fromPromise(async ({ input }) => {
  if (input === 17) throw new Error('the bank does not respond');
  return input > 17 ? null : { id: 'r' };
});
export const order = setup({ actors: { charge }, delays: { timeToCharge: 3_600_000 } }).createMachine({
  id: 'order',
  version: '${version}',
  meta: { migrate: ${migrate}, sources: { charge: { retries: 100, backoffMs: 600_000, maxBackoffMs: 600_000 } } },
  initial: 'open',
  states: {
    open: { on: { PAY: { target: 'charging', actions: assign({ amount: ({ event }) => event.amount }) } } },
    charging: {
      invoke: {
        id: 'charge',
        src: 'charge',
        input: ({ context }) => context.amount,
        onDone: { target: '${paid}', actions: assign({ receipt: ({ event }) => ${receipt} }) },
      },
      after: { timeToCharge: 'open' },
      on: { CANCEL: 'open' },
    },
    ${paid}: { on: { SHIP: 'shipped' } },
    shipped: { type: 'final' },
  },
});`;

const receipt = 'event.output?.id';
const migrate = `{ 1: ({ value, context }) => ({ value: value === 'paid' ? 'settled' : value, context }) }`;
const CODE = {
  buggy: orderText({}),
  previous: orderText({ receipt }),
  draft: orderText({ receipt, paid: 'settled' }),
  next: orderText({ receipt, paid: 'settled', version: '2', migrate }),
};

it.runIf(SOAK)(
  'the commands of the runbook work as it describes',
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'runbook-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    symlinkSync(resolve('node_modules'), join(directory, 'node_modules'));
    for (const [name, text] of Object.entries(CODE)) {
      mkdirSync(join(directory, name));
      writeFileSync(join(directory, name, 'order.ts'), text);
    }
    const code = (name: keyof typeof CODE) => loadModule(join(directory, name, 'order.ts')) as Promise<never>;
    const { client, urls, restart } = await ownNodes(await code('buggy'));
    const env = { ...process.env, URL: urls[0], NEW_URL: (await ownNodes(await code('next'))).urls[0] };
    const commands = [...PAGE.matchAll(/^```(\w*)\n(.*?)\n```$/gms)].flatMap(([, language, block = '']) =>
      language === '' ? block.split('\n') : [],
    );
    /** Runs the next command of the page, which must have this part. */
    const next = async (part: string, output: RegExp | string, status = 0) => {
      const line = commands.shift() ?? '';
      expect(line).toContain(part);
      // The test cannot wait for so long.
      const script = line
        .replace('npx actorum', `node ${BUNDLE}`)
        .replace(/--older-than \w+/, '--older-than 1ms');
      const ended = await new Promise((done) =>
        execFile('bash', ['-c', script], { cwd: directory, env }, (error, out, err) =>
          done([error?.code ?? 0, out + err]),
        ),
      );
      expect(ended, line).toEqual([
        status,
        expect[typeof output === 'string' ? 'stringContaining' : 'stringMatching'](output as string),
      ]);
    };
    const counted = (filter: object, count: number) =>
      expect.poll(async () => (await client.actors('order', filter).count()).count, PATIENT).toBe(count);
    for (const amount of [1, 2, 3, 17, 18, 19])
      await client.actor('order', `o-${amount}`).send({ type: 'PAY', amount });
    await counted({ status: 'error' }, 2);

    await next(
      'count',
      /^TYPE +STATE.*\norder +paid +active +1 +3 .*\norder +charging +suspended +1 +2 .*\n.*\n6 actors\n$/,
    );
    await next('--status suspended', /^ID .*\no-18 +charging +suspended .*\no-19 .*\n$/);
    await next('--older-than', /^ID .*\no-17 .*\no-18 .*\no-19 .*\n$/);
    await next(
      'show',
      /charge \(promise\): next attempt in \d+ minutes.*\n +last error: the bank does not respond\n +key: order\/o-17\/.*\n +timers +xstate.after.timeToCharge.order.charging: in \d+ (minutes|hour)/,
    );
    await next('history', /send +charging +PAY {"amount":17}/);
    await restart(await code('previous'));
    await next('retry', 'retried 2 actors');
    await counted({ state: 'paid' }, 5);
    await next('pause', 'paused 1 actor\n');
    await next('resume', 'resumed 1 actor\n');
    await next('send', 'order o-1 is done in shipped');
    await next('replace', 'order o-17 is paid');
    await next('delete', 'deleted order o-2');
    await next('draft/', /```text\n(order, version.*?)```/s.exec(PAGE)![1]!, 1);
    await next('next/', 'is compatible with all stored actors: 5 checked');
    await restart(await code('next'));
    await next('/ready', '{');
    await client.actor('order', 'o-3').send({ type: 'SHIP' });
    await next('previous/', /version 2, 1 actor: .*\n {2}o-3\n/, 1);
    await next('--version 2', /^ID .*\no-3 .*\n$/);
    await next('migrate', /```text\n(migrated .*?)```/s.exec(PAGE)![1]!);
    await next('backup', '5 actors');
    await next('restore', '5 actors');
    await next('count', '\n5 actors');
    await next('--status done', 'deleted 2 actors');
    await next('/metrics', /status="active".* 3\n/);
    expect(commands).toEqual([]);
  },
  600_000,
);

it('the runbook has an entry for each example alert', () => {
  const alerts = (text: string) => new Set(text.match(/\bActorum[A-Z]\w+/g));
  expect(alerts(readFileSync('docs/reference/monitoring.md', 'utf8'))).toEqual(
    alerts(readFileSync('examples/alerts.yml', 'utf8')),
  );
});
