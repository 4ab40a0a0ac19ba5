import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { isUsageError } from '../../src/core/util/usage.ts';
import { type NodeEnvironment, nodeCommand } from '../../src/tools/cli/node.ts';
import { SOAK } from '../support/more.ts';
import { NodeProcess } from './node-process.ts';
import { PipedNode } from './piped-node.ts';

/** `actorum node` inside the test's process, with streams in place of pipes. */
class InnerNode extends PipedNode {
  readonly #stdout: PassThrough;

  constructor(args: readonly string[]) {
    const pipes = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() };
    super(pipes, run(args, Object.assign(new EventEmitter(), pipes)));
    this.#stdout = pipes.stdout;
  }

  /** The node still closes its directory. So a test of what survives a crash needs a `NodeProcess`. */
  kill(): void {
    this.#stdout.removeAllListeners('data').resume();
    this.stdin.end();
  }
}

async function run(args: readonly string[], environment: NodeEnvironment): Promise<number> {
  try {
    return await nodeCommand(args, environment);
  } catch (error) {
    if (!isUsageError(error)) throw error;
    environment.stderr.write(`actorum: ${error.message}; ${error.hint}\n`);
    return 2;
  } finally {
    // The streams pass on the last output.
    await setImmediate();
  }
}

/** A node for a test that is not about its process. The gate runs it inside the test's process, and the soak as a real one. */
export function startPipedNode(args: readonly string[] = []): PipedNode {
  return SOAK ? new NodeProcess(args) : new InnerNode(args);
}
