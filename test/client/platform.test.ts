import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

// Node warns only once, so this needs a new process.
it('a deadline that has passed fires without a warning', () => {
  const program = `import { after } from './src/client/platform.ts';
    after(-5, () => console.log('fired'));`;
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', program], {
    encoding: 'utf8',
  });
  expect({ stdout, stderr }).toEqual({ stdout: 'fired\n', stderr: '' });
});
