import { expect, it } from 'vitest';
import type { ProcessMember } from '../../../src/tools/processes/cluster.ts';
import { FaultyProcesses } from '../../../src/tools/processes/faulty-processes.ts';
import type { Network } from '../../../src/tools/processes/network.ts';
import type { Request } from '../../../src/tools/workloads/workload.ts';

/** A process that keeps what it was last asked to inject into itself, until it is killed. */
class Process {
  readonly id = 'n1';
  isRunning = true;
  isPaused = false;
  injected: Request | null = null;
  process = {};

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  crash(): Promise<void> {
    Object.assign(this, { isRunning: false, isPaused: false, injected: null });
    return Promise.resolve();
  }

  launch(): void {
    Object.assign(this, { isRunning: true, process: {} });
  }

  introduce(): Promise<void> {
    return Promise.resolve();
  }
}

function begin() {
  const process = new Process();
  const notes: string[] = [];
  let nowMs = 0;
  const faulty = new FaultyProcesses({
    network: {} as Network,
    processes: [process as unknown as ProcessMember],
    initialMembers: ['n1'],
    leader: () => undefined,
    ask: async (_node, request) => {
      // Time passes, also for those that get no reply.
      nowMs += 6000;
      await Promise.resolve();
      if (!process.isRunning || process.isPaused) return 'no reply';
      process.injected = request;
      return { type: 'inject_ok' };
    },
    sinceStartMs: () => nowMs,
    note: (_kind, _node, text) => notes.push(text),
    abandoned: new AbortController().signal,
  });
  const [node] = faulty.target.nodes;
  if (node === undefined) throw new Error('there is no node');
  return { process, notes, faulty, node };
}

// The report showed a slow disk and a wrong clock until their end, but the new process had neither.
it('a process that is killed and starts again still has its slow disk and its wrong clock', async () => {
  const { process, faulty, node } = begin();
  node.slowMs = [350, 350];
  node.clockOffsetMs = -2000;
  faulty.target.crash(node, 'lost');
  faulty.target.start(node);
  await expect
    .poll(() => process.injected)
    .toMatchObject({ type: 'inject', sync_delay_ms: 350, clock_offset_ms: -2000 });
  node.slowMs = [0, 0];
  await faulty.settled();
  expect(process.injected).toMatchObject({ sync_delay_ms: null, clock_offset_ms: null });
});

// A node that was paused for more than 10 s was reported as one that did not recover.
it('a paused process gets its faults when it resumes, and is not reported as unresponsive', async () => {
  const { process, notes, faulty, node } = begin();
  const resume = faulty.target.pause(node);
  node.slowMs = [0, 500];
  await new Promise((resolve) => setTimeout(resolve, 350));
  resume();
  await faulty.settled();
  expect(process.injected).toMatchObject({ sync_delay_ms: 250 });
  expect(notes).toEqual([]);
});
