import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { checkReload, findFreeUrl, startNode, vote, waitUntilReady, writeDocumented } from './application.ts';
import type { Recipe } from './workspace.ts';

const EMBEDDED_PAGE = `import { node } from '../../node';
export const dynamic = 'force-dynamic';
export default async function Page() {
  return <output>{(await node.send('poll', 'lunch', { type: 'VOTE' })).context.votes}</output>;
}`;

/** One project has both the example and the embedded node, because a build is expensive. */
export const next: Recipe = {
  packages: [
    'next@16.5.3',
    'react@19.3.1',
    'react-dom@19.3.1',
    'typescript@6.0.3',
    '@types/react@19.3.5',
    '@types/node@26.6.13',
  ],
  async run(workspace) {
    cpSync('examples/next', workspace.dir, { recursive: true });
    writeDocumented(
      workspace,
      'next.config.mjs',
      'node.ts',
      'instrumentation.ts',
      'app/api/[...path]/route.ts',
    );
    workspace.write('app/embedded/page.tsx', EMBEDDED_PAGE);
    const separate = await startNode(workspace, 'actorum serve --actors poll.ts');
    const { origin, port } = await findFreeUrl();
    const api = `${origin}/api`;
    const DATA_DIR = join(workspace.dir, 'embedded-data');
    workspace.env = {
      DATA_DIR,
      CLUSTER_URL: separate.url,
      PORT: port,
      HOSTNAME: '127.0.0.1',
      NEXT_TELEMETRY_DISABLED: '1',
    };
    const render = async (path: string, init?: RequestInit) => (await fetch(origin + path, init)).text();

    await workspace.check('next build starts no node', async () => {
      await workspace.run('next', ['build']);
      assert.equal(existsSync(DATA_DIR), false);
    });

    // Outside the project, a file that was not traced cannot be found.
    const deployed = mkdtempSync(join(tmpdir(), 'actorum-standalone-'));
    workspace.defer(() => rmSync(deployed, { recursive: true }));
    cpSync(join(workspace.dir, '.next/standalone'), deployed, { recursive: true, verbatimSymlinks: true });
    const server = workspace.start('node', [join(deployed, basename(workspace.dir), 'server.js')]);

    await workspace.check('routes and pages of the standalone server share the embedded node', async () => {
      await waitUntilReady(server, api);
      assert.equal(await vote(api), 1);
      assert.match(await render('/embedded'), /<output>2</);
      assert.equal(await vote(api), 3);
      for (const file of ['watchdog.js', 'liveness-thread.js', 'console.html.gz'])
        assert.ok(existsSync(join(deployed, 'node_modules/actorum/dist', file)), file);
    });

    await workspace.check("the example's form votes on a separate node", async () => {
      const body = new FormData();
      body.set(String(/\$ACTION_ID_\w+/.exec(await render('/'))), '');
      await render('/', { method: 'POST', body, headers: { origin } });
      assert.match(await render('/'), /<output>1</);
    });

    server.stop();
    await workspace.check('next dev reloads the embedded node', async () => {
      await waitUntilReady(workspace.start('next', ['dev', '--hostname=127.0.0.1']), api);
      assert.match(await render('/embedded'), /<output>4</);
      await checkReload(workspace, api);
    });
  },
};
