// The workflows of workflows.ts on DBOS, with its default settings. It runs in a folder where DBOS is installed.
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { DBOS } from '@dbos-inc/dbos-sdk';

const [port, systemDatabaseUrl] = process.argv.slice(2);

function call(item) {
  return DBOS.runStep(async () => ({ item, title: `Article number ${item}`, at: new Date() }), {
    name: 'call',
  });
}

const child = DBOS.registerWorkflow(call, { name: 'child' });
const collectors = {
  async sequence(items) {
    const results = [];
    for (const item of items) results.push(await call(item));
    return results;
  },
  promises: (items) => Promise.all(items.map(call)),
  children: (items) => Promise.all(items.map((item) => child(item))),
};
const workflows = new Map();
for (const [name, collect] of Object.entries(collectors)) {
  const run = async (size) =>
    (await collect([...Array(size).keys()])).reduce((sum, { item }) => sum + item, 0);
  workflows.set(name, DBOS.registerWorkflow(run, { name }));
}
DBOS.setConfig({ name: 'bench', systemDatabaseUrl, logLevel: 'error' });
await DBOS.launch();

createServer(async (request, response) => {
  if (request.method === 'GET') return response.end('{}');
  const { type, id, size } = await json(request);
  const output = await DBOS.withNextWorkflowID(id, () => workflows.get(type)(size));
  response.end(JSON.stringify({ output }));
}).listen(Number(port), '127.0.0.1');
