import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import type { Mode } from '../../machines/conflict-store/operations.ts';
import type { Program } from '../../src/testing/processes/program.ts';
import { Prng } from '../../src/util/prng.ts';
import { Speaker } from '../speaker.ts';

/** A node of its own with so many keys: what it takes, and what an operation costs it. */
export type NodeRow = {
  readonly part: 'node';
  readonly mode: Mode;
  readonly keys: number;
  /** Resident memory of the whole process when it was filled, in MB; null where /proc is missing. */
  readonly residentMb: number | null;
  /** The same after the operations, garbage that was not collected yet included. */
  readonly workedMb: number | null;
  /** Of that, what is above the memory of a node without keys, by key. */
  readonly bytesPerKey: number | null;
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
  /** CPU time of the node for one operation, half of them writes; null where /proc is missing. */
  readonly nodesCpuUs: number | null;
};

/** A node with keys, each operation of which is timed. */
export class FilledNode {
  readonly #node: Speaker;
  readonly #prng: Prng;
  readonly #mode: Mode;
  /** How often each key was written: the context of its next write. */
  readonly #counts: Uint32Array;
  #written = 0;

  constructor(program: Program, logDir: string, mode: Mode, keys: number, seed: number) {
    this.#mode = mode;
    this.#prng = new Prng(seed);
    this.#counts = new Uint32Array(keys);
    this.#node = new Speaker(program, join(logDir, `n1-${mode}-${keys}.log`));
  }

  async measure(operations: number, keys: number): Promise<NodeRow> {
    await this.#run(1, () => ({ type: 'init', node_id: 'n1', node_ids: ['n1'] }));
    const emptyMb = this.#node.memory().residentMb;
    await this.#run(keys, (key) => this.#write(key));
    const { residentMb } = this.#node.memory();
    // What the compiler has learnt from filling is not what operations on a full store need.
    await this.#both(operations >> 2);
    const before = this.#node.cpuMs();
    const [writesPerSecond, readsPerSecond] = await this.#both(operations);
    const after = this.#node.cpuMs();
    return {
      part: 'node',
      mode: this.#mode,
      keys,
      residentMb,
      workedMb: this.#node.memory().residentMb,
      bytesPerKey: residentMb === null || emptyMb === null ? null : ((residentMb - emptyMb) * 2 ** 20) / keys,
      writesPerSecond,
      readsPerSecond,
      nodesCpuUs: before === null || after === null ? null : ((after - before) * 1000) / (2 * operations),
    };
  }

  async #both(operations: number): Promise<readonly [writes: number, reads: number]> {
    const keys = this.#counts.length;
    const type = this.#mode === 'lww' ? 'kv_read' : 'vv_read';
    return [
      await this.#run(operations, () => this.#write(this.#prng.below(keys))),
      await this.#run(operations, () => ({ type, key: `key-${this.#prng.below(keys)}` })),
    ];
  }

  #write(key: number): object {
    const count = this.#counts[key] as number;
    this.#counts[key] = count + 1;
    this.#written += 1;
    const write = { key: `key-${key}`, value: `value ${this.#written}` };
    if (this.#mode === 'lww') return { type: 'write', ...write };
    return { type: 'vv_write', ...write, context: count === 0 ? {} : { c1: count } };
  }

  /** @returns operations a second */
  async #run(operations: number, bodyOf: (number: number) => object): Promise<number> {
    const startMs = performance.now();
    await this.#node.ask(operations, bodyOf);
    return operations / ((performance.now() - startMs) / 1000);
  }

  stop(): Promise<void> {
    return this.#node.kill();
  }
}
