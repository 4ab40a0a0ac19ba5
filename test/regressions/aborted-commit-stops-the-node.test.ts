/** lmdb-js can abort a commit to a healthy database. That stopped the node, and the message blamed the device. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LmdbEngine } from '../../src/core/storage/files/lmdb-engine.ts';

const MDB_BAD_TXN = -30782;
const EIO = 5;

it.each([
  ['an aborted commit is repeated', [MDB_BAD_TXN], true],
  ['a commit that is aborted twice fails', [MDB_BAD_TXN, MDB_BAD_TXN], false],
  ['a commit is not repeated after an error of the device', [EIO], false],
])('%s', async (_, codes, isStored) => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-aborted-'));
  const engine = await LmdbEngine.open(directory);
  onTestFinished(() => engine.close().then(() => rmSync(directory, { recursive: true })));
  engine.beforeCommit = () => {
    const code = codes.shift();
    if (code === undefined) return;
    const reason = Object.assign(new Error('planted'), { code });
    throw Object.assign(new Error('Commit failed'), { commitError: Promise.reject(reason) });
  };

  const failure = await new Promise((done) => engine.commit([['a', new Uint8Array(1)]], done));

  expect(failure).toEqual(isStored ? null : { kind: 'io', text: expect.stringContaining('planted') });
  expect(engine.get('a') !== null).toBe(isStored);
});
