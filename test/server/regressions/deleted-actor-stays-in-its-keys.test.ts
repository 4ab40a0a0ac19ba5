import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { assign, createMachine, emit } from 'xstate';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import { runCommand } from '../../support/command.ts';
import { type OwnNodes, ownNodes } from '../own-nodes.ts';

/**
 * The context of a deleted actor was still in new backups, and in the responses to repeated requests.
 *
 * Cause: an idempotency record holds the whole response, and outlives its actor.
 */

const customer = createMachine({
  meta: { history: 0 },
  context: { mail: '' },
  on: {
    SIGN_UP: { actions: assign({ mail: ({ event }) => event.mail }) },
    // The receipt is so long that Raft moves a client's second result to an overflow record.
    PAY: {
      actions: emit(({ context }) => ({ type: 'receipt', to: context.mail.repeat(20) })),
    },
    FAIL: {
      actions: ({ context }) => {
        throw new Error(`no card for ${context.mail}`);
      },
    },
  },
});

const numbered = (number: number) => ({ 'idempotency-key': `client-${number}`, 'idempotency-floor': '1' });
const REQUESTS = [
  [{ type: 'PAY' }, { 'idempotency-key': 'short' }],
  [{ type: 'PAY' }, { 'idempotency-key': 'long'.repeat(60) }],
  [{ type: 'PAY' }, numbered(1)],
  [{ type: 'PAY' }, numbered(2)],
  [{ type: 'FAIL' }, numbered(3)],
] as const;
const PATH = '/actors/customer/c';

const sendAll = ({ ask }: OwnNodes) => Promise.all(REQUESTS.map((request) => ask('POST', PATH, ...request)));

async function backUp({ urls, directory }: OwnNodes, name: string): Promise<string> {
  await runCommand(backupCommand, [urls[0]!, join(directory, name)]);
  return join(directory, name);
}

it("a deletion erases the actor's data from stored responses and new backups, and no request is applied again", async () => {
  const source = await ownNodes({ customer }, 1, { logLevel: 'silent' });
  await source.ask('POST', PATH, { type: 'SIGN_UP', mail: 'ann@example.com' });
  const first = await sendAll(source);
  for (const answer of first) expect(JSON.stringify(answer)).toContain('ann@');
  const restored = await ownNodes({ customer });
  await runCommand(restoreCommand, [restored.urls[0]!, await backUp(source, 'before')]);
  await restored.client.actor('customer', 'c').getSnapshot();

  for (const nodes of [source, restored]) {
    const expectErased = async (name: string) => {
      const answers = await sendAll(nodes);
      expect(answers.map(({ status, body }) => [status, body.index])).toEqual(
        first.map(({ status, body }) => [status, body.index]),
      );
      expect(JSON.stringify(answers)).not.toContain('@');
      expect(readFileSync(await backUp(nodes, name), 'utf8')).not.toContain('ann@');
    };
    expect(await sendAll(nodes)).toEqual(first);
    await nodes.ask('DELETE', PATH);
    await expectErased('deleted');
    expect((await nodes.ask('GET', PATH)).status).toBe(404);
    const signUp = () => nodes.ask('POST', PATH, { type: 'SIGN_UP', mail: 'bob@example.com' }, numbered(4));
    const successor = await signUp();
    await expectErased('succeeded');
    expect(await signUp()).toEqual(successor);
  }
});
