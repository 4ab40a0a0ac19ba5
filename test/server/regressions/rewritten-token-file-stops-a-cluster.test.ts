/** A token file that was empty while a command wrote it revoked all tokens, and a typo beside the admin token cut all peers. */
import { rmSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { createLogger } from '../../../src/core/platform/log.ts';
import { CredentialFiles, selectPeerCredentials } from '../../../src/server/http/credential-files.ts';
import { writeTemporary } from '../http/guarded-node.ts';

const VALID = 'ann write\nops admin';
const log = createLogger('silent');

function openTokenFile(needsAdminToken: boolean) {
  const file = writeTemporary(VALID);
  const none = undefined;
  const files = new CredentialFiles({
    paths: { 'tls.cert': none, 'tls.key': none, 'tls.ca': none, etcdClientCa: none, tokenFile: file },
    needsAdminToken,
    formatOption: String,
  });
  /** Lets the node poll its file, as it does once a second, and returns the tokens that then apply. */
  const poll = async (times: number) => {
    for (let count = 0; count < times; count += 1) await files.reload(log, 'when settled');
    return files.current.tokens!.map(({ text, rights }) => `${text} ${rights}`).join('\n');
  };
  return { file, files, poll };
}

it.for([
  ['empty', (file: string) => writeFileSync(file, '')],
  ['missing', (file: string) => rmSync(file)],
] as const)('a token file revokes all tokens only if it stays %s', async ([, clear]) => {
  const { file, poll } = openTokenFile(true);
  for (let round = 0; round < 2; round += 1) {
    clear(file);
    expect(await poll(5)).toBe(VALID);
    writeFileSync(file, VALID);
    expect(await poll(2)).toBe(VALID);
  }
  clear(file);
  expect(await poll(6)).toBe('');
});

it.for([
  // `echo >>` continues a last line that has no line break.
  ['ops adminbob write', true, ['ops']],
  ['ops admn', true, ['ops']],
  ['ops admin\nops read', true, ['ops']],
  ['ops admn', false, []],
  ['ops raed\nnew admin', true, ['new']],
  ['# ops admin\nnew admn', true, []],
] as const)('after %j, a node with peers (%s) has the admin tokens %j', async ([text, hasPeers, secrets]) => {
  const { file, files, poll } = openTokenFile(hasPeers);
  writeFileSync(file, text);
  expect(await poll(2)).not.toContain('ann');
  expect(selectPeerCredentials(files.current)).toEqual({ secrets });
  expect(files.isStale).toBe(true);
});
