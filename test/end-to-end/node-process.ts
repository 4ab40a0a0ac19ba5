import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { PipedNode } from './piped-node.ts';

export type { Body, Message } from './piped-node.ts';

/** The built program. */
export const BUNDLE = fileURLToPath(new URL('../../dist/actorum.js', import.meta.url));

/** A node as a real process. */
export class NodeProcess extends PipedNode {
  readonly child: ChildProcessWithoutNullStreams;

  /** @param wrapper a program that starts the node, with its first arguments */
  constructor(args: readonly string[] = [], wrapper: readonly string[] = []) {
    const [program, ...rest] = [...wrapper, process.execPath, BUNDLE, ...args] as [string, ...string[]];
    const child = spawn(program, rest);
    const ended = once(child, 'close').then(() => child.exitCode);
    super(child, ended);
    this.child = child;
  }

  kill(): void {
    this.child.kill('SIGKILL');
  }
}
