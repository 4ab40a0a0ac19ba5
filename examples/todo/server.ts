// Starts a node, and serves the page beside its actors: npx jiti examples/todo/server.ts [PORT] [DATA-DIRECTORY]
import { readFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { startNode } from 'actorum/node';
import { buildSync } from 'esbuild';
import { list } from './todo.ts';

const [port = '3000', dataDir = 'actorum-data/todo'] = process.argv.slice(2);
const here = fileURLToPath(new URL('.', import.meta.url));
const node = await startNode({ dataDir, http: '127.0.0.1:0', actors: { list } });

const page = readFileSync(`${here}/index.html`);
const stdin = {
  contents: "export { connect } from 'actorum/client'; export * from 'rxjs';",
  resolveDir: here,
};
const [libraries] = buildSync({ stdin, bundle: true, format: 'esm', write: false }).outputFiles;

const server = createServer((asked, answer) => {
  const { url = '/', method, headers } = asked;
  if (url === '/libraries.js')
    return void answer.setHeader('content-type', 'text/javascript').end(libraries?.text);
  if (!url.startsWith('/actors/')) return void answer.setHeader('content-type', 'text/html').end(page);
  // A node refuses the pages of other sites, so the page and the actors need the same address.
  const passed = request(node.url, { path: url, method, headers }, (reply) => {
    pipeline(reply, answer.writeHead(reply.statusCode ?? 502, reply.headers), () => {});
  });
  asked.pipe(passed).on('error', () => answer.destroy());
}).listen(Number(port), '127.0.0.1', () => {
  process.stdout.write(`Open http://127.0.0.1:${(server.address() as AddressInfo).port} in two windows\n`);
});
