import { spawnSync } from 'node:child_process';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { linearRegisterMachine } from '../../../../machines/index.ts';
import { createStepper, stepWithStockXState } from '../../../../src/core/runtime/step.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { readArguments, readOptions } from '../../../../src/tools/cli/test-options.ts';
import { drawOptions } from '../../../../src/tools/simulator/options.ts';
import { ConflictStoreRun } from '../../../../src/tools/simulator/stores/conflict-store-run.ts';
import { LogRun } from '../../../../src/tools/simulator/stores/log-run.ts';
import { soakOnly } from '../../../support/more.ts';

afterEach(() => {
  stepWithStockXState(false);
  vi.restoreAllMocks();
});

describe('a simulation has the same trace whether its charts are accelerated or not', () => {
  for (const workload of ['lin-kv', 'ryw-kv', 'lww-kv'] as const) {
    const Run = workload === 'lww-kv' ? ConflictStoreRun : LogRun;
    for (const seed of [3, ...soakOnly(58)]) {
      it(`seed ${seed} of ${workload}`, () => {
        const options = { ...drawOptions(seed, workload), seconds: 3 };
        stepWithStockXState(true);
        const stock = new Run(options).run();
        stepWithStockXState(false);
        const accelerated = new Run(options).run();
        expect(accelerated.stats.events).toBeGreaterThan(100);
        expect(accelerated.traceHash).toBe(stock.traceHash);
        expect(accelerated.history).toEqual(stock.history);
        expect(accelerated.stats).toEqual(stock.stats);
      });
    }
  }
});

describe('--no-accelerate', () => {
  it("makes the stepper call the chart's own transition, which it does not call otherwise", () => {
    const chart = linearRegisterMachine.provide({});
    const own = vi.spyOn(chart, 'transition');
    const stepper = createStepper(chart);
    const first = stepper.start(undefined).snapshot;
    stepper.step(first, { type: 'read', key: 'x' });
    expect(own).not.toHaveBeenCalled();
    stepWithStockXState(true);
    const { effects } = stepper.step(first, { type: 'read', key: 'x' });
    expect(own).toHaveBeenCalledTimes(1);
    expect(effects).toEqual([{ type: 'respond', outcome: { type: 'read_ok', value: null } }]);
  });

  it('is an option of sim, and does not change its output', async () => {
    const printed: string[] = [];
    vi.spyOn(process.stdout, 'write').mockImplementation((text) => printed.push(String(text)) > 0);
    const args = ['--seed', '7', '--time-limit', '1', '--json'];
    await simCommand(args);
    await simCommand([...args, '--no-accelerate']);
    expect(printed).toHaveLength(2);
    expect(printed[1]).toBe(printed[0]);
  });

  it('is an option of test, which passes it to the nodes of this project', () => {
    const argsOf = (...args: string[]) => {
      const given = readArguments(args);
      return given && readOptions(given, () => 1).runs[0]?.program.args;
    };
    expect(argsOf('--no-accelerate')).toContain('--no-accelerate');
    expect(argsOf()).not.toContain('--no-accelerate');
    expect(() => argsOf('--no-accelerate', '--bin', 'other.py')).toThrow('--bin is "other.py"');
  });

  it('is an option of node', () => {
    const body = { type: 'init', msg_id: 1, node_id: 'n1', node_ids: ['n1'] };
    const input = `${JSON.stringify({ src: 'c1', dest: 'n1', body })}\n`;
    const { stdout, status } = spawnSync('node', ['dist/actorum.js', 'node', '--no-accelerate'], {
      input,
      encoding: 'utf8',
    });
    expect([status, JSON.parse(stdout).body.type]).toEqual([0, 'init_ok']);
  });
});
