import { serve } from '@hono/node-server';
import { startNode } from 'actorum/node';
import { createApp, createAuthorize } from './app.ts';
import type { Actors } from './subscription.ts';

const { SESSION_SECRET, WEBHOOK_SECRET, PORT = '3000', ACTORUM = '{}' } = process.env;
if (!SESSION_SECRET || !WEBHOOK_SECRET) throw new Error('set SESSION_SECRET and WEBHOOK_SECRET');

const node = await startNode<Actors>({
  // Further options as JSON, such as {"store": "postgres://…"}.
  ...JSON.parse(ACTORUM),
  actors: new URL('subscription.ts', import.meta.url),
  authorize: createAuthorize(SESSION_SECRET),
});
const { fetch } = createApp(node, WEBHOOK_SECRET);
const server = serve({ fetch, hostname: '127.0.0.1', port: Number(PORT) }, ({ port }) =>
  process.stdout.write(`listening on http://127.0.0.1:${port}\n`),
);
process.once('SIGTERM', () => node.stop().then(() => server.close()));
