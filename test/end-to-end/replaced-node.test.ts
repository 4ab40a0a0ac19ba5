import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { SOAK } from '../support/more.ts';
import { PipedCluster } from './cluster.ts';
import type { Body } from './node-process.ts';

const dir = mkdtempSync(join(tmpdir(), 'actorum-replaced-'));
let isReplaced = false;
const cluster = new PipedCluster(['n1', 'n2', 'n3'], ['--workload', 'ryw-kv'], (name) =>
  name === 'n3' && isReplaced
    ? ['--data-dir', join(dir, 'n3-new'), '--join']
    : ['--data-dir', join(dir, name)],
);

afterAll(() => {
  cluster.killAll();
  rmSync(dir, { recursive: true, force: true });
});

/** Arguments that start a program with a clock that is an hour behind. */
const SLOW_CLOCK = [
  'env',
  'NODE_OPTIONS=--import=data:text/javascript,const%20now=Date.now;Date.now=()=>now()-3600000',
];
const READ = { type: 'ryw_read', key: 'x', prefer_follower: true };

it.runIf(SOAK)(
  'a replaced node with a slow clock never shows clients an older state, and accepts new writes',
  async () => {
    const write = (value: string) => ({ type: 'write', key: 'x', value });
    const change = (node: string, request: object) =>
      cluster.until('c2', node, { type: 'change_members', ...request } as Body, ({ type }) => {
        return type === 'change_members_ok';
      });
    await cluster.startAll();
    await cluster.until('c1', 'n3', write('before'), ({ type }) => type === 'write_ok');
    await change('n1', { remove: ['n3'] });
    await cluster.kill('n3');

    isReplaced = true;
    await cluster.start('n3', SLOW_CLOCK);
    expect(await cluster.ask('c1', 'n3', READ)).toMatchObject({ type: 'error', code: 11 });
    await change('n1', { learners: ['n3'] });
    await change('n1', { add: ['n3'] });
    const read = () => cluster.until('c1', 'n3', READ, ({ type }) => type === 'ryw_read_ok');
    expect(await read()).toMatchObject({ value: 'before' });

    await cluster.until('c1', 'n3', write('after'), ({ type }) => type === 'write_ok');
    expect(await read()).toMatchObject({ value: 'after' });
  },
);
