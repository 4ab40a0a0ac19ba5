import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import type { Program } from '../src/tools/processes/program.ts';

/** What a client sees of a reply: its type, and the code of an error (0 for none). */
export type Reply = { readonly type: string; readonly code: number };

const NEWLINE = 0x0a;
/** The names of a message, its type and its numbers are so near to its beginning or its end. */
const END_BYTES = 300;

/**
 * Three real nodes and their clients. Messages are passed on as the bytes that came, because parsing large values would
 * keep this process busier than the nodes.
 */
export class ByteCluster {
  readonly names = ['n1', 'n2', 'n3'];
  readonly #nodes = new Map<string, ChildProcessWithoutNullStreams>();
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  #nextMsgId = 1;

  /** @param argsOf arguments that only this node gets */
  static async start(
    program: Pick<Program, 'file' | 'args'>,
    argsOf: (name: string) => readonly string[] = () => [],
  ): Promise<ByteCluster> {
    const cluster = new ByteCluster();
    const { names } = cluster;
    for (const name of names) cluster.#start(name, program, argsOf(name));
    const init = (name: string) =>
      `"type":"init","node_id":"${name}","node_ids":${JSON.stringify(cluster.names)}`;
    await Promise.all(names.map((name) => cluster.ask(name, init(name))));
    return cluster;
  }

  get pids(): readonly number[] {
    return [...this.#nodes.values()].flatMap(({ pid }) => pid ?? []);
  }

  /**
   * Sends a request.
   * @param fields its body as JSON text, without braces
   * @param value the content of a string, as the last field `value`
   */
  ask(name: string, fields: string, value?: Uint8Array): Promise<Reply> {
    const msgId = this.#nextMsgId;
    this.#nextMsgId += 1;
    const start = `{"src":"c1","dest":"${name}","body":{"msg_id":${msgId},${fields}`;
    const end = Buffer.from('"}}\n');
    this.#send(
      name,
      value === undefined ? [Buffer.from(`${start}}}\n`)] : [Buffer.from(`${start},"value":"`), value, end],
    );
    return new Promise((resolve) => this.#waiting.set(msgId, resolve));
  }

  kill(): void {
    for (const child of this.#nodes.values()) child.kill('SIGKILL');
  }

  #start(name: string, { file, args }: Pick<Program, 'file' | 'args'>, more: readonly string[]): void {
    const child = spawn(file, [...args, ...more]);
    this.#nodes.set(name, child);
    child.stderr.pipe(process.stderr);
    // A pipe breaks when its process is killed.
    child.stdin.on('error', () => {});
    let line: Buffer[] = [];
    child.stdout.on('data', (chunk: Buffer) => {
      let from = 0;
      for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, from)) {
        this.#route([...line, chunk.subarray(from, end + 1)]);
        line = [];
        from = end + 1;
      }
      if (from < chunk.length) line.push(chunk.subarray(from));
    });
  }

  #route(line: readonly Buffer[]): void {
    const start = Buffer.concat(line.slice(0, 3).map((piece) => piece.subarray(0, END_BYTES))).toString(
      'latin1',
    );
    const dest = /"dest":"(\w+)"/.exec(start)?.[1] ?? '';
    if (this.#nodes.has(dest)) return this.#send(dest, line);
    const end = Buffer.concat(line.slice(-3).map((piece) => piece.subarray(-END_BYTES))).toString('latin1');
    const msgId = Number((/"in_reply_to":(\d+)/.exec(start) ?? /"in_reply_to":(\d+)/.exec(end))?.[1]);
    const type = /"type":"(\w+)"/.exec(start)?.[1] ?? '';
    const code = Number(/"code":(\d+)/.exec(type === 'error' ? start : '')?.[1] ?? 0);
    this.#waiting.get(msgId)?.({ type, code });
    this.#waiting.delete(msgId);
  }

  #send(name: string, pieces: readonly Uint8Array[]): void {
    const { stdin } = this.#nodes.get(name)!;
    stdin.cork();
    for (const piece of pieces) stdin.write(piece);
    stdin.uncork();
  }
}
