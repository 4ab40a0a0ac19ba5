import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeAll, expect, it } from 'vitest';

/** Implementations with real libraries, each correct and with a planted bug. They import the built package. */

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const FOLDER = 'test/tools/model-test/subjects';

const runNode = (args: string[], env = process.env) =>
  promisify(execFile)(process.execPath, args, { cwd: ROOT, env, timeout: 280_000 });

beforeAll(async () => {
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.REGISTRY_CA_CERTS };
  await runNode(['scripts/install-folder.mjs', FOLDER], env);
}, 300_000);

const shows = (machine: string, implementation: string) =>
  new RegExp(`machine: +${machine}\n +implementation: ${implementation}`);
const REACT = {
  action: shows("'failed'", "'loaded'"),
  Suspense: shows("'failed'", "'loaded'"),
  fireEvent: shows("'saving'", "'idle'"),
  'user-event': shows("'saving'", "'idle'"),
  frame: shows("'closed'", "'open'"),
};
const EXPIRED = shows("'(paying|sold)'", "'open'");

it.for<[string, Record<string, RegExp>]>([
  ['react.mjs first', REACT],
  ['react.mjs last', REACT],
  [
    'fastify.mjs',
    {
      'inject, a server for each path': EXPIRED,
      'inject, one server': EXPIRED,
      'loopback, a server for each path': EXPIRED,
      'loopback, one server': EXPIRED,
    },
  ],
  [
    'libraries.mjs',
    {
      Drizzle: shows('3', '4'),
      'p-retry': /The machine calls "work", and the implementation does not/,
      'p-queue': shows('1', '0'),
      'debounce of lodash': shows('\\d+', '\\d+'),
    },
  ],
])('%s: the correct code passes, the bugs fail, and nothing is printed', async ([command, bugs]) => {
  const { stdout, stderr } = await runNode(`${FOLDER}/${command}`.split(' '));
  const expected = Object.entries(bugs).map(([name, text]) => [
    name,
    { correct: 'passes', wrong: expect.stringMatching(text) },
  ]);
  expect(JSON.parse(stdout)).toEqual(Object.fromEntries(expected));
  expect(stderr).toBe('');
});
