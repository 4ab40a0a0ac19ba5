/**
 * A harness in virtual time closes clients as Maelstrom does, and kills, pauses and partitions `actorum node`. The node
 * must never write to a closed client, and must reply wherever that is certainly safe.
 */
import { EventEmitter } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Readable, Writable } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeEach, expect, it, vi } from 'vitest';
import { nodeCommand } from '../../../src/tools/cli/node.ts';
import { MORE } from '../../support/more.ts';

const TIMEOUT_MS = 5000;
/** The harness's pipe holds this much, and it writes the rest only a little later. */
const PIPE_BYTES = 8192;

const root = mkdtempSync(join(tmpdir(), 'actorum-closed-clients-'));
afterAll(() => rmSync(root, { recursive: true, force: true }));

function slowProtocol(name: string, workload: string): string[] {
  const file = join(root, `${name}.mjs`);
  const charts = JSON.stringify(resolve('test/core/maelstrom/slow-charts.mjs'));
  writeFileSync(
    file,
    `import { createProtocol } from ${charts};\nexport default createProtocol(${workload});`,
  );
  return ['--protocol', file];
}

type Timer = { readonly dueMs: number; readonly fire: () => void };
type Message = { readonly dest: string; readonly body: { readonly [name: string]: unknown } };
type Call = { readonly client: string; readonly sentMs: number; repliedMs?: number };
type Subject = {
  readonly args: readonly string[];
  readonly request: object;
  readonly closesClients: boolean;
  readonly hasIds?: false;
  readonly isTTY?: true;
};

let nowMs = 0;
const timers = new Set<Timer>();

beforeEach(() => {
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

function replaceTimers(): void {
  vi.stubGlobal('setTimeout', (fire: () => void, delayMs: number) => {
    const timer = { dueMs: nowMs + delayMs, fire };
    timers.add(timer);
    return timer;
  });
  vi.stubGlobal('clearTimeout', (timer: Timer) => timers.delete(timer));
}

class Harness {
  readonly calls: Call[] = [];
  readonly #subject: Subject;
  #nextId = 0;
  #nextClient = 0;
  #stdin = new Readable();
  #exited: Promise<number> | undefined;
  #onInitOk = () => {};
  /** The lines that the node has not read yet, and those that a partition holds back. */
  #queued: string[] = [];
  #heldBack: object[] = [];
  #isRunning = false;
  #isCut = false;

  constructor(subject: Subject) {
    this.#subject = subject;
  }

  async start(): Promise<void> {
    const { args, isTTY = false } = this.#subject;
    const stdin = Object.assign(new Readable({ read() {} }), { isTTY });
    const write = (chunk: Buffer, _: string, done: () => void) => {
      if (this.#stdin === stdin)
        for (const line of chunk.toString().split('\n').slice(0, -1)) this.#route(JSON.parse(line));
      done();
    };
    const stderr = new Writable({ write: (_chunk, _encoding, done) => done() });
    this.#stdin = stdin;
    const streams = { stdin, stdout: new Writable({ write }), stderr };
    this.#exited = nodeCommand(args, Object.assign(new EventEmitter(), streams));
    const nodes = 'key' in this.#subject.request ? ['n1'] : ['n1', 'n2'];
    const init = { type: 'init', msg_id: 1, node_id: 'n1', node_ids: nodes };
    stdin.push(this.#encode(`c${this.#nextClient++}`, init));
    await new Promise<void>((done) => {
      this.#onInitOk = done;
    });
    this.#isRunning = true;
    await this.#deliver();
  }

  async kill(): Promise<void> {
    const stdin = this.#stdin;
    this.#stdin = new Readable();
    this.#isRunning = false;
    stdin.push(null);
    await this.#exited;
  }

  pause(): void {
    this.#isRunning = false;
  }

  /** After a pause, the overdue timers may fire before or after the first read. */
  async resume(readsFirst: boolean): Promise<void> {
    this.#isRunning = true;
    if (!readsFirst) await this.#fireTimers(nowMs);
    await this.#deliver();
  }

  async setCut(isCut: boolean): Promise<void> {
    this.#isCut = isCut;
    for (const body of this.#heldBack.splice(0)) this.#post('n2', body);
    await this.#deliver();
  }

  /** @param isForwarded n2 gets the request, and lets the node reply */
  async request(isForwarded = false): Promise<void> {
    const client = `c${this.#nextClient++}`;
    this.calls.push({ client, sentMs: nowMs });
    if (isForwarded) this.#post('n2', { type: 'answer', client, request: 1 });
    else this.#post(client, { ...this.#subject.request, msg_id: 1 });
    await this.#deliver();
  }

  /** Fills the pipe with replies, which a node ignores. */
  flood(): void {
    for (let count = 0; count < 20; count += 1)
      this.#post('n2', { type: 'answer_ok', in_reply_to: 0, padding: 'x'.repeat(500) });
  }

  async wait(ms: number): Promise<void> {
    const untilMs = nowMs + ms;
    if (this.#isRunning) await this.#fireTimers(untilMs);
    nowMs = untilMs;
  }

  async #fireTimers(untilMs: number): Promise<void> {
    for (;;) {
      const [first] = [...timers].sort((a, b) => a.dueMs - b.dueMs);
      if (first === undefined || first.dueMs > untilMs) return;
      timers.delete(first);
      nowMs = Math.max(nowMs, first.dueMs);
      first.fire();
      await turn();
    }
  }

  async #deliver(): Promise<void> {
    while (this.#isRunning && this.#queued.length > 0) {
      let chunk = '';
      while (this.#queued.length > 0 && chunk.length < PIPE_BYTES) chunk += this.#queued.shift();
      const isFull = chunk.length >= PIPE_BYTES;
      this.#stdin.push(chunk);
      await turn();
      await turn();
      // The writer was blocked. It continues with a single message.
      if (!isFull || this.#queued.length === 0) continue;
      await this.wait(120);
      this.#stdin.push(this.#queued.shift());
      await turn();
      await turn();
    }
  }

  #encode(src: string, body: object): string {
    const id = this.#subject.hasIds === false ? undefined : this.#nextId++;
    return `${JSON.stringify({ id, src, dest: 'n1', body })}\n`;
  }

  #post(src: string, body: object): void {
    this.#queued.push(this.#encode(src, body));
  }

  #route({ dest, body }: Message): void {
    // The messages of other nodes have used up some ids, too.
    this.#nextId += 3;
    const call = this.calls.find(({ client }) => client === dest);
    if (body.type === 'init_ok') this.#onInitOk();
    else if (call !== undefined) call.repliedMs ??= nowMs;
    else if (body.type === 'ask' && this.#isCut) this.#heldBack.push({ ...body, type: 'answer' });
    else if (body.type === 'ask') this.#post('n2', { ...body, type: 'answer' });
  }
}

const fault = fc.record({
  kind: fc.constantFrom('kill', 'pause', 'partition'),
  /** The time before, between and after the requests that clients send during the fault. */
  gapsMs: fc.array(fc.constantFrom(0, 300, 2000, 4400, 5000), { minLength: 1, maxLength: 3 }),
  floods: fc.boolean(),
  readsFirst: fc.boolean(),
  calmMs: fc.constantFrom(0, 6000),
});

const ADD = { type: 'add', delta: 1 };
const SLOW_COUNTER = slowProtocol('counter', "'g-counter'");
const SUBJECTS: { readonly [name: string]: Subject } = {
  broadcast: { args: ['--workload', 'broadcast'], request: { type: 'read' }, closesClients: true },
  'echo at the default node': { args: [], request: { type: 'echo', echo: 1 }, closesClients: true },
  'a slow counter': { args: SLOW_COUNTER, request: ADD, closesClients: true },
  'a protocol that names no workload': {
    args: slowProtocol('unnamed', ''),
    request: ADD,
    closesClients: true,
  },
  'lin-kv': { args: [], request: { type: 'read', key: 1 }, closesClients: false },
  'unique-ids': { args: ['--workload', 'unique-ids'], request: { type: 'generate' }, closesClients: false },
  'a custom workload': {
    args: slowProtocol('custom', `{ operations: [${JSON.stringify(ADD)}] }`),
    request: ADD,
    closesClients: false,
  },
  'a harness without ids': { args: SLOW_COUNTER, request: ADD, closesClients: false, hasIds: false },
  'a terminal': { args: SLOW_COUNTER, request: ADD, closesClients: false, isTTY: true },
  'actorum test': { args: [...SLOW_COUNTER, '--own-clients'], request: ADD, closesClients: false },
};

it.each(Object.entries(SUBJECTS))(
  '%s: no closed client gets a reply, and the others do',
  async (_, subject) => {
    // The first start loads modules, which needs real timers.
    const first = new Harness(subject);
    await first.start();
    await first.kill();
    replaceTimers();
    const property = fc.asyncProperty(fc.array(fault, { minLength: 1, maxLength: 3 }), async (faults) => {
      const harness = new Harness(subject);
      const { calls } = harness;
      const mayGetNoReply = new Set<Call>();
      await harness.start();
      for (const { kind, gapsMs, floods, readsFirst, calmMs } of faults) {
        await harness.wait(calmMs);
        const [startMs, known] = [nowMs, calls.length];
        if (kind === 'kill') await harness.kill();
        else if (kind === 'pause') harness.pause();
        else await harness.setCut(true);
        if (floods && kind === 'pause') harness.flood();
        for (const [index, gapMs] of gapsMs.entries()) {
          await harness.request(index === 1 && kind === 'pause' && subject.args === SLOW_COUNTER);
          await harness.wait(gapMs);
        }
        if (kind === 'kill' || nowMs - startMs > 4000)
          for (const call of calls.slice(known)) mayGetNoReply.add(call);
        if (kind === 'kill') await harness.start();
        else if (kind === 'pause') await harness.resume(readsFirst);
        else await harness.setCut(false);
        // Only a pipe that was full leaves a doubt about the next request.
        if (floods) await harness.wait(400);
        await harness.request();
        // A restarted node of lin-kv has lost its log, and replies after its deadline.
        await harness.wait(1000);
      }
      await harness.kill();
      for (const call of calls) {
        const waitedMs = Number(call.repliedMs) - call.sentMs;
        if (subject.closesClients)
          expect(waitedMs, 'a reply to a closed client').not.toBeGreaterThanOrEqual(TIMEOUT_MS);
        if (!(subject.closesClients && mayGetNoReply.has(call))) expect(waitedMs, 'a reply').not.toBeNaN();
      }
    });
    await fc.assert(property, { numRuns: 30 * MORE });
  },
);
