// npm run bench:invocations: what a change of leader costs while thousands of promises wait for a slow service.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { monotonicMs, sleep } from '../src/host/clock.ts';
import { numberOption } from '../src/util/usage.ts';
import { leaderOf, ServedCluster } from '../test/server/served-cluster.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench:invocations -- [options]

Starts three nodes of the build in dist/, and lets actors call a service that does not answer. Then the leader restarts,
the next one is killed, and all nodes are killed. A client of each node creates actors all the time. At last the
service answers, and every actor must end.

  --open N              open invocations (default 10000)
  --seconds S           how long each change is watched (default 15)
  --repetitions N       (default 1)
  --json                JSON instead of the table
  -h, --help            this text
`;

const IDS = ['n1', 'n2', 'n3'];
const ACTORS = ['--actors', 'bench/actors/mail.ts'];

type Row = { what: string; terms: number; calls: number; peak: number; pauseMs: number; failed: number };

function readOptions(argv: readonly string[]) {
  const given = parseOptions('bench:invocations', argv, {
    open: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '15' },
    repetitions: { type: 'string', default: '1' },
  });
  if (given.help) return 'help' as const;
  const count = (name: 'open' | 'seconds' | 'repetitions', max: number) =>
    numberOption(`--${name}`, given[name], { min: 1, max, whole: true });
  const { json } = given;
  return {
    open: count('open', 1e6),
    seconds: count('seconds', 3600),
    repetitions: count('repetitions', 100),
    json,
  };
}

/** A service that holds all calls until `answer`. */
async function startService() {
  const held = new Set<() => void>();
  const seen = { calls: 0, peak: 0, answered: new Set<string | undefined>() };
  let isSlow = true;
  const server = createServer((request, response) => {
    const end = () => void (seen.answered.add(request.url) && response.end('ok'));
    seen.calls += 1;
    if (!isSlow) return end();
    seen.peak = Math.max(seen.peak, held.add(end).size);
    response.on('close', () => held.delete(end));
  });
  await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 4096 }), 'listening');
  const answer = () => {
    isSlow = false;
    for (const end of held) end();
  };
  return { server, seen, answer, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

/** Repeats a request at the nodes in turn, until one has carried it out. */
async function request(urls: readonly string[], method: string, path: string, body: object): Promise<void> {
  for (let attempt = 0; ; attempt += 1) {
    const init = { method, body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    const answer = await fetch(urls[attempt % urls.length] + path, init).catch(() => null);
    await answer?.text().catch(() => {});
    if (answer?.ok || answer?.status === 409) return;
    await sleep(10);
  }
}

async function termOf(url: string): Promise<number> {
  return Number(/^actorum_raft_term (\d+)/m.exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
}

async function repeat({ open, seconds }: Exclude<ReturnType<typeof readOptions>, 'help'>): Promise<Row[]> {
  const { server, seen, answer, url } = await startService();
  const nodes = await ServedCluster.start(IDS, ...ACTORS);
  const { urls } = nodes;
  const rows: Row[] = [];
  let probes = 0;
  const watch = async (what: string, act: () => Promise<unknown>, forMs = seconds * 1000) => {
    progress(what);
    const term = await termOf(nodes.url(await leaderOf(urls)));
    Object.assign(seen, { calls: 0, peak: 0 });
    let [pauseMs, isOver, writtenMs] = [0, false, monotonicMs()];
    const acted = Promise.all([act(), sleep(forMs)]).then(() => (isOver = true));
    const write = async (one: string) => {
      while (!isOver) {
        await request([one], 'PUT', `/actors/mail/idle-${probes++}`, {});
        pauseMs = Math.max(pauseMs, monotonicMs() - writtenMs);
        writtenMs = monotonicMs();
        await sleep(20);
      }
    };
    await Promise.all([acted, ...urls.map(write)]);
    const leader = nodes.url(await leaderOf(urls));
    const count = async (query: string) =>
      ((await (await fetch(`${leader}/actors/mail?${query}&limit=1000`)).json()) as { items: unknown[] })
        .items.length;
    const failed = (await count('status=error')) + (await count('state=failed'));
    rows.push({
      what,
      terms: (await termOf(leader)) - term,
      calls: seen.calls,
      peak: seen.peak,
      pauseMs,
      failed,
    });
  };
  const restart = async (ids: readonly string[], signal: NodeJS.Signals) => {
    await Promise.all(ids.map((id) => nodes.stop(id, signal)));
    for (const id of ids) nodes.run(id, ...ACTORS);
    await Promise.all(ids.map((id) => nodes.ready(id)));
  };
  let next = 0;
  const fill = async () => {
    for (let id = next++; id < open; id = next++)
      await request(urls, 'POST', `/actors/mail/m-${id}`, { type: 'SEND', url: `${url}/${id}` });
  };
  const drain = async () => {
    answer();
    for (let waits = 0; seen.answered.size < open && waits < open; waits += 1) await sleep(20);
    if (seen.answered.size < open)
      throw new Error(`only ${seen.answered.size} of ${open} calls were answered`);
  };
  try {
    await watch('the invocations begin', () => Promise.all(Array.from({ length: 32 }, fill)), 0);
    await watch('nothing changes', async () => {});
    await watch('the leader restarts', async () => restart([await leaderOf(urls)], 'SIGTERM'));
    await watch('the leader is killed', async () => restart([await leaderOf(urls)], 'SIGKILL'));
    await watch('all nodes are killed', () => restart(IDS, 'SIGKILL'));
    await watch('the service answers', drain, 0);
    return rows;
  } finally {
    await nodes.end();
    server.close().closeAllConnections();
  }
}

runScript({
  name: 'bench:invocations',
  help: HELP,
  readOptions,
  repeat,
  subject: ({ open }) => `${open} open invocations on three nodes`,
  tableOf: (rows) =>
    markdown(rows, [
      ['', ({ what }) => what],
      ['new terms', ({ terms }) => String(terms)],
      ['calls', ({ calls }) => calls],
      ['most calls at once', ({ peak }) => peak],
      ['longest pause of writes, ms', ({ pauseMs }) => Math.round(pauseMs)],
      ['failed actors', ({ failed }) => String(failed)],
    ]),
});
