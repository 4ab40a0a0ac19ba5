// The parts of npm run bench -- growth that check a history, or make one.
import { range } from 'd3-array';
import type { HistoryEvent } from '../../src/tools/histories/index.ts';
import { Recorder } from '../../test/tools/histories/recorder.ts';
import { simulateRegisters } from '../../test/tools/histories/simulated-registers.ts';
import { simulateTransactions } from '../../test/tools/histories/transactions/database.ts';
import type { Part } from './trial.ts';

/** Ten clients, whose operations sometimes have an unknown outcome. */
function recordRegisters(operations: number, keys: number): HistoryEvent[] {
  return simulateRegisters({
    seed: 1,
    operations,
    processes: 10,
    keys: range(keys),
    values: range(5),
    info: 0.01,
  });
}

/** One client sends messages, and another polls after every ninth. */
function recordLog(operations: number): HistoryEvent[] {
  const recorder = new Recorder();
  const polls = operations / 10;
  for (const poll of range(polls)) {
    const entries = range(9 * poll, 9 * poll + 9).map((offset) => [offset, offset]);
    for (const entry of entries)
      recorder.begin(0, 'send', 'k', { value: entry[1]! }).end(0, 'ok', { value: entry });
    recorder.begin(1, poll === polls - 1 ? 'final_poll' : 'poll', null, { value: { k: 9 * poll } });
    recorder.end(1, 'ok', { value: { k: entries } });
  }
  return recorder.events;
}

export const TOOL_PARTS = {
  verify: {
    summary: 'valid histories',
    sizes: [10_000, 100_000],
    unit: 'operations',
    async *run(trial, count) {
      const verify = (events: readonly HistoryEvent[], workload: string, ...options: string[]) => {
        const file = trial.write('history.jsonl', events.map((event) => JSON.stringify(event)).join('\n'));
        return trial.measureCommand('verify', file, '--workload', workload, ...options);
      };
      const transact = (write: 'w' | 'append') =>
        simulateTransactions({ seed: 1, count, write, isolation: 'serial' });
      const registers = recordRegisters(count, count / 100);
      yield ['`verify`, many registers', 'grows', await verify(registers, 'lin-kv')];
      yield ['`verify`, with a report', 'grows', await verify(registers, 'lin-kv', '--out', 'report.html')];
      yield ['`verify`, one register', 'grows', await verify(recordRegisters(count, 1), 'lin-kv')];
      yield ['`verify`, txn-list-append', 'grows', await verify(transact('append'), 'txn-list-append')];
      yield ['`verify`, txn-rw-register', 'grows', await verify(transact('w'), 'txn-rw-register')];
      yield ['`verify`, kafka', 'grows', await verify(recordLog(count), 'kafka')];
    },
  },
  test: {
    summary: '3 nodes at 500 operations per second',
    sizes: [2, 10],
    unit: 'seconds',
    async *run(trial, seconds) {
      const options = ['--nodes=3', '--rate=500', '--seed=1', `--time-limit=${seconds}`];
      yield ['`test`', 'grows', await trial.measureCommand('test', ...options)];
    },
  },
  sim: {
    summary: 'one seed',
    sizes: [10, 100],
    unit: 'seconds',
    async *run(trial, seconds) {
      const options = [
        '--workload=lin-kv',
        '--nodes=3',
        '--nemesis=none',
        '--seed=1',
        `--time-limit=${seconds}`,
      ];
      const files = ['--trace=run.jsonl', '--report=run.html'];
      yield ['`sim` with trace and report', 'grows', await trial.measureCommand('sim', ...options, ...files)];
    },
  },
} satisfies Record<string, Part>;
