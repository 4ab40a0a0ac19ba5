import assert from 'node:assert/strict';
import {
  checkReload,
  findFreeUrl,
  PLAIN_POLL,
  POLL,
  readBlock,
  startNginx,
  startNode,
  vote,
  waitUntilReady,
  writeDocumented,
} from './application.ts';
import { eventually, type Recipe } from './workspace.ts';

const VITE_SERVER = `import http from 'node:http';
import { createServer } from 'vite';
const vite = await createServer({ server: { middlewareMode: true, ws: false } });
http.createServer(async (request, response) => {
  const { node } = await vite.ssrLoadModule('/node.ts');
  node.handler()(request, response);
}).listen(process.argv[2], '127.0.0.1');`;

export const vite: Recipe = {
  packages: ['vite@8.4.6'],
  async run(workspace) {
    workspace.write('poll.ts', POLL);
    writeDocumented(workspace, 'node.ts');
    const { origin, port } = await findFreeUrl();
    await waitUntilReady(workspace.start('node', [workspace.write('server.mjs', VITE_SERVER), port]), origin);
    await workspace.check('server-side rendering reloads an embedded node', () =>
      checkReload(workspace, origin),
    );
  },
};

/** For each framework: the code before the documented line, a part of that line, and the code after it. */
const MOUNTS = {
  Express: ["import express from 'express'; const app = express();", 'app.use(', 'app.listen(3000);'],
  Hono: [
    "import { Hono } from 'hono'; import { serve } from '@hono/node-server'; const app = new Hono();",
    'app.all(',
    'serve({ fetch: app.fetch, port: 3000 });',
  ],
  'node:http': ["import { createServer } from 'node:http';", 'createServer(', ''],
} as const;

export const servers: Recipe = {
  packages: ['express@5.3.0', 'hono@5.0.9', '@hono/node-server@2.2.0', 'esbuild@0.28.2'],
  async run(workspace) {
    workspace.write('poll.ts', POLL);
    writeDocumented(workspace, 'node.ts');
    const bundle = '--bundle --minify --platform=node --format=esm --external:actorum --external:express';
    for (const [name, [before, marker, after]] of Object.entries(MOUNTS)) {
      const { origin, port } = await findFreeUrl();
      const block = readBlock('access.md', marker);
      const mount = block.startsWith(marker)
        ? block
        : block.split('\n').find((line) => line.includes(marker));
      workspace.write(
        'server.ts',
        ["import { node } from './node';", before, mount, after].join('\n').replace('3000', port),
      );
      await workspace.check(`${name} serves the API from a bundle of esbuild`, async () => {
        await workspace.run('esbuild', ['server.ts', '--outfile=server.mjs', ...bundle.split(' ')]);
        const server = workspace.start('node', ['server.mjs'], { env: { DATA_DIR: port } });
        await waitUntilReady(server, `${origin}/api`);
        assert.equal(await vote(`${origin}/api`), 1);
        server.stop();
      });
    }
  },
};

export const nginx: Recipe = {
  needs: { nginx: "Debian's nginx" },
  async run(workspace) {
    workspace.write('poll.mjs', PLAIN_POLL);
    const { url } = await startNode(workspace, 'actorum serve --actors poll.mjs --insecure');
    const { host, origin } = await findFreeUrl();
    const location = readBlock('access.md', 'proxy_pass').replace('http://127.0.0.1:7070', url);
    startNginx(workspace, `server { listen ${host}; ${location} }`);
    await workspace.check('the proxy passes ids on unchanged', async () => {
      await eventually(() => vote(origin, 'a%2F%2Fb'));
      assert.equal(await vote(url, 'a%2F%2Fb'), 2);
    });
  },
};
