import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { sleep } from '../../src/core/platform/clock.ts';
import { POSTGRES_PROGRAM, PostgresServer } from '../../test/support/postgres.ts';
import { findFreeUrl, readBlock, startNode, writeDocumented } from './application.ts';
import { eventually, type Recipe, type Workspace } from './workspace.ts';

/** Starts a server that accepts everything, and collects the bodies. */
async function startCollector(workspace: Workspace) {
  const { host, port } = await findFreeUrl();
  const bodies: string[] = [];
  const server = createServer(async (request, response) => {
    const body = await buffer(request);
    bodies.push(String(request.headers['content-encoding'] === 'gzip' ? gunzipSync(body) : body));
    response.end('{}');
  });
  await once(server.listen(Number(port), '127.0.0.1'), 'listening');
  workspace.defer(() => server.close());
  return { host, bodies };
}

const JOB = `import pg from 'pg';
import { createMachine, fromPromise } from 'xstate';
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const run = fromPromise(async (): Promise<void> => {
  if (process.env.DATABASE_URL === undefined) throw new RangeError('no database');
  await pool.query('select 42');
});
export const job = createMachine({ invoke: { src: run } });`;

export const sentry: Recipe = {
  packages: ['@sentry/node@11.31.0'],
  async run(workspace) {
    const { host, bodies } = await startCollector(workspace);
    writeDocumented(workspace, 'instrument.mjs', 'report.mjs');
    workspace.write('job.mts', JOB);
    const env = {
      NODE_OPTIONS: '--import ./instrument.mjs',
      SENTRY_DSN: `http://key@${host}/1`,
      DATABASE_URL: undefined,
    };
    const { url } = await startNode(workspace, 'actorum serve --actors job.mts --actors report.mjs', env);
    await workspace.check('an error arrives with its class, its source line and its actor', async () => {
      await fetch(`${url}/actors/job/j-1`, { method: 'PUT', body: '{}' });
      await eventually(() => assert.match(bodies.join(), /"type":"RangeError"/));
      assert.match(bodies.join(), /job\.mts"[^}]*"lineno":5,/);
      assert.match(bodies.join(), /"id":"j-1"/);
    });
  },
};

type Span = { readonly name: string; readonly traceId: string };

export const opentelemetry: Recipe = {
  needs: { [POSTGRES_PROGRAM]: "Debian's postgresql" },
  async run(workspace) {
    // These must not meet the copy of the API that other packages install.
    await workspace.install('@opentelemetry/sdk-node@0.303.0', '@opentelemetry/instrumentation-pg@0.80.0');
    const { host, bodies } = await startCollector(workspace);
    const database = await PostgresServer.start();
    workspace.defer(() => void database.end());
    workspace.write('tracing.mjs', readBlock('monitor.md', 'NodeSDK'));
    workspace.write('job.mts', JOB);
    const { url } = await startNode(workspace, `actorum serve --actors job.mts --store ${database.url}`, {
      NODE_OPTIONS: '--import ./tracing.mjs',
      DATABASE_URL: database.url,
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://${host}`,
      OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
      OTEL_BSP_SCHEDULE_DELAY: '100',
    });
    const listSpans = (): Span[] =>
      bodies
        .flatMap((body) => JSON.parse(body).resourceSpans ?? [])
        .flatMap(({ scopeSpans }) => scopeSpans)
        .flatMap(({ spans }) => spans);

    await workspace.check('an idle worker creates no spans', async () => {
      await sleep(3000);
      assert.deepEqual(
        listSpans().map(({ name }) => name),
        [],
      );
    });
    await workspace.check("one trace leads from a request to the application's query", async () => {
      await fetch(`${url}/actors/job/j-1`, { method: 'PUT', body: '{}' });
      for (const start of ['create job', 'step job', 'invoke ', 'pg.query'])
        await eventually(() =>
          assert.ok(
            listSpans().some(({ name }) => name.startsWith(start)),
            start,
          ),
        );
      assert.equal(new Set(listSpans().map(({ traceId }) => traceId)).size, 1);
    });
  },
};
