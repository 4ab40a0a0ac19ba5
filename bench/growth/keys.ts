// The parts of npm run bench -- growth that write keys to one Maelstrom node.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { range } from 'd3-array';
import { familyCpuMsOf } from '../cpu.ts';
import { PROGRAM } from '../peers/systems.ts';
import { measureMean, type Part, type Trial } from './trial.ts';

type Body = { readonly type: string; readonly [field: string]: unknown };

async function startNode(trial: Trial, workload: 'lin-kv' | 'lww-kv') {
  const args = [PROGRAM, 'node', '--workload', workload];
  const child = spawn(process.execPath, args, { cwd: trial.dir, stdio: ['pipe', 'pipe', 'ignore'] });
  trial.keep({ close: () => child.kill('SIGKILL') });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  let sent = 0;
  async function ask(body: Body, src = 'c0'): Promise<Body> {
    child.stdin.write(`${JSON.stringify({ src, dest: 'n0', body: { ...body, msg_id: ++sent } })}\n`);
    const { value } = await lines.next();
    const reply: Body | undefined = value && JSON.parse(value).body;
    if (reply?.type !== `${body.type}_ok`) throw new Error(`the reply to ${body.type} is ${value}`);
    return reply;
  }
  await ask({ type: 'init', node_id: 'n0', node_ids: ['n0'] });
  return {
    ask,
    measure: (work: () => Promise<unknown>) => measureMean(() => familyCpuMsOf(child.pid!), work),
  };
}

export const KEY_PARTS = {
  vectors: {
    summary: 'vv_write, after each client has written the key',
    sizes: [100, 1000],
    unit: 'clients',
    async *run(trial, clients) {
      const { ask, measure } = await startNode(trial, 'lww-kv');
      let [context, value]: [unknown, number] = [{}, 0];
      const write = async () => {
        context = (await ask({ type: 'vv_write', key: 'k', value, context }, `c${value++ % clients}`)).vc;
      };
      while (value < 1000) await write();
      yield ['`vv_write` in a chain', 'stays', await measure(write)];
    },
  },
  merges: {
    summary: 'kv_merge of newer values',
    sizes: [1000, 10_000],
    unit: 'entries',
    async *run(trial, count) {
      const { ask, measure } = await startNode(trial, 'lww-kv');
      let ts = 0;
      const merge = () => {
        ts += 1;
        const entries = Object.fromEntries(range(count).map((key) => [`k${key}`, { value: ts, ts }]));
        return ask({ type: 'kv_merge', entries });
      };
      yield ['`kv_merge`', 'grows', await measure(merge)];
    },
  },
  values: {
    summary: 'writes of large values',
    sizes: [50, 500],
    unit: 'kB',
    async *run(trial, kilobytes) {
      for (const workload of ['lww-kv', 'lin-kv'] as const) {
        const { ask, measure } = await startNode(trial, workload);
        let writes = 0;
        const write = () =>
          ask({ type: 'write', key: 'k', value: String(writes++).padEnd(1000 * kilobytes, '.') });
        yield [`a write, ${workload}`, 'grows', await measure(write)];
      }
    },
  },
} satisfies Record<string, Part>;
