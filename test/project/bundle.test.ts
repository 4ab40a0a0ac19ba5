import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

/** The server's folders, and those of the charts that only the server runs. */
const SERVER_CODE = /^(src\/(server|client)|machines\/server)\//;

it('the executable contains the Maelstrom node, and no code of the server', () => {
  // A source map lists each file from which the bundle has any code.
  const map = readFileSync(new URL('../../dist/actorum.js.map', import.meta.url), 'utf8');
  const files = (JSON.parse(map) as { sources: string[] }).sources.map((path) => path.replace('../', ''));
  expect(files).toContain('src/core/replica/raft/registers/register-store.ts');
  expect(files).toContain('machines/register/linear.machine.ts');
  expect(files.filter((file) => SERVER_CODE.test(file))).toEqual([]);
});
