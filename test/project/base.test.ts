import { execFileSync } from 'node:child_process';
import { relative } from 'node:path';
import { expect, it } from 'vitest';

it('neither the base nor its tests import the server, not even a type or through other files', () => {
  const args = ['-p', 'scripts/tsconfig.base.json', '--listFilesOnly'];
  const files = execFileSync('node_modules/.bin/tsc', args, { encoding: 'utf8' })
    .split('\n')
    .map((file) => relative('.', file));
  expect(files).toContain('machines/raft/raft.machine.ts');
  expect(files).toContain('test/support/command.ts');
  expect(
    files.filter((file) => /^(src|test)\/(server|client)\//.test(file)),
    'move the test to test/server/; "npm run typecheck:base -- --explainFiles" shows which file imports these',
  ).toEqual([]);
});
