import { startPipedNode } from './inner-node.ts';
import { NodeProcess } from './node-process.ts';
import type { Body, PipedNode } from './piped-node.ts';

/** Nodes, connected by a network that a test can partition. Those with a directory or a wrapper are always real processes. */
export class PipedCluster {
  readonly #nodes = new Map<string, PipedNode>();
  readonly #names: readonly string[];
  readonly #argsOf: (name: string) => readonly string[];
  readonly #cut = new Set<string>();
  /** The types of all messages between nodes so far. */
  readonly sent = new Set<string>();
  #nextMsgId = 1;

  /** Set this before a start, if the test is about the start or the end of a process. */
  needsProcesses = false;

  /**
   * @param names the nodes that `init` lists, besides the node itself
   * @param argsOf arguments for one node only
   */
  constructor(
    names: readonly string[],
    args: readonly string[],
    argsOf: (name: string) => readonly string[] = () => [],
  ) {
    this.#names = names;
    this.#argsOf = (name) => [...args, ...argsOf(name)];
  }

  /**
   * Starts or restarts a node, and waits for its reply to init.
   * @param wrapper a program that starts the node, with its first arguments
   */
  async start(name: string, wrapper: readonly string[] = []): Promise<void> {
    const args = this.#argsOf(name);
    const needsProcess = this.needsProcesses || wrapper.length > 0 || args.includes('--data-dir');
    const node = needsProcess ? new NodeProcess(args, wrapper) : startPipedNode(args);
    this.#nodes.set(name, node);
    node.onLine((line) => {
      const { src, dest, body } = JSON.parse(line) as { src: string; dest: string; body: Body };
      if (this.#names.includes(dest)) this.sent.add(body.type);
      if (!this.#cut.has(`${src} ${dest}`)) this.#nodes.get(dest)?.sendLines(line);
    });
    await this.ask('c0', name, {
      type: 'init',
      node_id: name,
      node_ids: [...new Set([...this.#names, name])],
    });
  }

  async startAll(): Promise<void> {
    await Promise.all(this.#names.map((name) => this.start(name)));
  }

  /** Sends a request of a client to a node. @returns the reply's body without its numbers */
  async ask(client: string, name: string, request: Body): Promise<Body> {
    const msgId = this.#nextMsgId;
    this.#nextMsgId += 1;
    const node = this.#node(name);
    node.sendLines(JSON.stringify({ src: client, dest: name, body: { ...request, msg_id: msgId } }));
    const { in_reply_to: _in, msg_id: _id, ...body } = (await node.reply(msgId)).body;
    return body as Body;
  }

  /** Repeats a request until its reply satisfies `isDone`, or the test times out. */
  async until(client: string, name: string, request: Body, isDone: (body: Body) => boolean): Promise<Body> {
    for (;;) {
      const body = await this.ask(client, name, request);
      if (isDone(body)) return body;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  /** Drops all messages between two nodes. */
  cut(a: string, b: string): void {
    this.#cut.add(`${a} ${b}`).add(`${b} ${a}`);
  }

  heal(): void {
    this.#cut.clear();
  }

  /** Kills a node, and waits for its end. */
  async kill(name: string): Promise<void> {
    const node = this.#node(name);
    this.#nodes.delete(name);
    node.kill();
    await node.exit();
  }

  /** Ends a node's input, and waits for the node to exit. @returns its exit code */
  async end(name: string): Promise<number | null> {
    const node = this.#node(name);
    this.#nodes.delete(name);
    return node.end();
  }

  killAll(): void {
    for (const node of this.#nodes.values()) node.kill();
  }

  #node(name: string): PipedNode {
    const node = this.#nodes.get(name);
    if (node === undefined) throw new Error(`${name} does not run`);
    return node;
  }
}
