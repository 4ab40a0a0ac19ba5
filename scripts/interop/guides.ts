import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readBlock } from './application.ts';
import type { Recipe } from './workspace.ts';

/** For each guide with an install line: the command that uses its packages. */
const GUIDES = {
  'docs/getting-started.md': 'npx vitest run --testTimeout 60000 --dir examples/order',
  'docs/reference/paths.md': 'npx tsx turnstile.test.ts',
  'examples/billing/README.md': 'npx vitest run --testTimeout 60000 --dir examples/billing',
  'examples/agent/README.md': 'npx vitest run --testTimeout 60000 --dir examples/agent',
};

/** Nothing is pinned here, so npm picks the newest versions. */
export const guides: Recipe = {
  async run(workspace) {
    const shell = (line: string) => workspace.run('sh', ['-c', line]);
    workspace.write('package.json', '{"type": "module"}');
    workspace.write('turnstile.test.ts', readBlock('reference/paths.md', "'fast-check'"));
    const filter = (path: string) => !path.endsWith('node_modules');
    cpSync('examples', join(workspace.dir, 'examples'), { recursive: true, filter });
    for (const [page, command] of Object.entries(GUIDES)) {
      await workspace.check(`${page} works with what its install lines fetch`, async () => {
        for (const line of readFileSync(page, 'utf8').match(/npm install [^`\n]+/g)!)
          await shell(line.replace(/\S+\.tgz/, workspace.settings.tarball));
        await shell(command);
      });
    }
    await workspace.check('the app of docs/first-app.md installs, builds and passes its tests', () =>
      shell('npx actorum new app && cd app && npm install && npm run build && npm test'),
    );
  },
};
