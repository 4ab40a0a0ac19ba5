import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import { consolePageFile, yieldToEventLoop } from '../../core/platform/index.ts';
import { modelOf } from '../../core/runtime/index.ts';
import type { ActorType } from '../actors/model/actor-types.ts';
import { READ_BYTES } from '../http/open-responses.ts';
import { addResource, type RouteContext } from '../http/route-context.ts';
import { notFound } from '../http/route-helpers.ts';
import { HttpError } from '../util/http-error.ts';

/** Serves the web console at `/ui/`, and the statecharts that it draws at `/charts`. */

export function addConsoleRoutes(routes: RouteContext): void {
  const { types } = routes.actors;
  // ICU has no name for some zones, such as `TZ=JST-9`.
  const timeZone = process.env.TZ || Temporal.Now.timeZoneId();
  // The console page is public, because a browser cannot send a bearer token when it navigates. The page contains no
  // data, and prompts the user for a token.
  const everybody = { GET: null } as const;
  // A relative redirect also works when the node is mounted under a path prefix.
  for (const path of ['/', '/ui'])
    addResource(routes, path, { GET: (_request, reply) => reply.redirect('ui/') }, everybody);
  addResource(routes, '/ui/', { GET: sendPage }, everybody);
  addResource(routes, '/charts', {
    GET: (request) => ({
      items: types.all.map((type) => ({
        type: type.name,
        version: type.version || null,
        hash: serializeChart(type).hash,
        indexes: [...type.indexes.marks.keys()],
      })),
      files: types.files,
      timeZone,
      isReadOnly: routes.isReadOnly(request),
    }),
  });
  addResource(routes, '/charts/:type', {
    GET: ({ params }, reply) => {
      const { type: name } = params as { readonly type: string };
      const type = types.get(name);
      if (type !== undefined) return reply.type('application/json').send(serializeChart(type).text);
      throw notFound(`there is no actor type ${JSON.stringify(name)}; /charts lists the types`);
    },
  });
}

const charts = new WeakMap<ActorType, { readonly text: string; readonly hash: string }>();

/** Serializes a machine's chart as JSON. It omits the initial context, inputs and `meta`, which may hold secrets. */
function serializeChart(type: ActorType) {
  return charts.getOrInsertComputed(type, () => {
    const model = { ...modelOf(type), definition: null };
    const text = JSON.stringify(model, (name, value) => (name === 'meta' ? '' : value));
    return { text, hash: hashContent(text) };
  });
}

/** All responses share these buffers. */
let loading: Promise<{ readonly zipped: Buffer; readonly plain: Buffer; readonly etag: string }> | undefined;

async function loadPage() {
  const zipped = await readFile(consolePageFile()).catch(() => {
    loading = undefined;
    const text = `the console needs ${consolePageFile()}; install actorum as a package, and do not bundle it`;
    throw new HttpError(404, ERROR.notSupported, text);
  });
  return { zipped, plain: await promisify(gunzip)(zipped), etag: `W/"${hashContent(zipped)}"` };
}

async function sendPage({ headers }: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  loading ??= loadPage();
  const page = await loading;
  reply.type('text/html; charset=utf-8').headers({
    'cache-control': 'no-cache',
    // The rest of the Content Security Policy is in the page's meta tag. Browsers accept
    // `frame-ancestors` only in a header.
    'content-security-policy': "frame-ancestors 'none'",
    'referrer-policy': 'no-referrer',
    etag: page.etag,
    vary: 'accept-encoding',
  });
  if (headers['if-none-match'] === page.etag) return reply.code(304).send();
  const acceptsGzip = /\bgzip\b/.test(headers['accept-encoding'] ?? '');
  if (acceptsGzip) reply.header('content-encoding', 'gzip');
  const body = acceptsGzip ? page.zipped : page.plain;
  return reply.header('content-length', body.length).send(Readable.from(slice(body)));
}

/** TLS would keep an encrypted copy of the whole page for each client that does not read. */
async function* slice(bytes: Buffer): AsyncIterable<Buffer> {
  for (let start = 0; start < bytes.length; start += READ_BYTES) {
    yield bytes.subarray(start, start + READ_BYTES);
    await yieldToEventLoop();
  }
}

function hashContent(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('base64url').slice(0, 16);
}
