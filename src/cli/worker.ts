import { availableParallelism, hostname } from 'node:os';
import { createInbox, type Msg, type NatsConnection, type Subscription } from '@nats-io/transport-node';
import { NamedTimers } from '../host/clock.ts';
import type { Answer, Introduction } from '../testing/simulator/remote/subjects.ts';
import {
  connectTo,
  HERE,
  isUndelivered,
  ownBuild,
  publish,
  QUEUE,
  SEEDS,
  WHO,
  WORKING_MS,
} from '../testing/simulator/remote/subjects.ts';
import { command, jobs, parse } from './command.ts';
import { print } from './terminal.ts';
import { processPool, type WorkerPool } from './worker-pool.ts';

const WORKER = command(
  'worker',
  'Simulates seeds for "actorum sim --workers NATS-URL", on any number of machines that reach the same NATS server. Start it before or during a run. It works until you stop it with Ctrl-C. Seeds that it has not finished go to other workers.',
)
  .argument('<nats-url>')
  .option('--jobs <n>', 'processes (default: one per core)', jobs)
  .addHelpText(
    'after',
    `
Example, with three machines:
  nats-server                                                        on one of them, called m1
  npx actorum worker nats://m1:4222                                  on each
  npx actorum sim --test-count 1000000 --workers nats://m1:4222      on any

Exit status: 0 after Ctrl-C, 2 wrong usage.`,
  );

/** Works until SIGINT or SIGTERM. Resolves with the exit code. @throws UsageError */
export async function workerCommand(args: readonly string[]): Promise<number> {
  const given = parse(WORKER, args);
  if (given === null) return 0;
  const [url] = given.operands;
  const processes = given.jobs ?? availableParallelism();
  const connection = await connectTo(url, 'actorum worker');
  const build = ownBuild();
  const here: Introduction = { build, machine: hostname(), processes };
  const otherBuilds = new Set<string>();
  connection.subscribe(WHO, {
    callback: (_, message) => {
      publish(connection, HERE, here);
      const other = message.string();
      if (other === build || otherBuilds.has(other)) return;
      otherBuilds.add(other);
      print(`A run of ${other} asks for workers. It gets none here, because this is ${build}.`);
    },
  });
  publish(connection, HERE, here);
  const pool = processPool(processes);
  const slots: Slot[] = [];
  try {
    await new Promise((resolve, reject) => {
      while (slots.length < processes) slots.push(new Slot(connection, `${SEEDS}.${build}`, pool, reject));
      process.once('SIGINT', resolve).once('SIGTERM', resolve);
      print(`${processes} processes wait for seeds from ${url}. Ctrl-C ends them.`);
    });
    return 0;
  } finally {
    for (const slot of slots) slot.close();
    await pool.close();
    await connection.drain();
  }
}

/** Takes one task at a time from the server, for one process of the pool. */
class Slot {
  readonly #connection: NatsConnection;
  readonly #subject: string;
  readonly #pool: WorkerPool;
  readonly #fail: (error: unknown) => void;
  /** The server sends a message here when a run that has given a task has ended. */
  readonly #inbox = createInbox();
  readonly #timers = new NamedTimers();
  #subscription: Subscription | null = null;
  /** The present task, and where the run expects its answers. */
  #task: { readonly reply: string; readonly controller: AbortController } | null = null;

  /** @param fail called if no process can start */
  constructor(connection: NatsConnection, subject: string, pool: WorkerPool, fail: (error: unknown) => void) {
    this.#connection = connection;
    this.#subject = subject;
    this.#pool = pool;
    this.#fail = fail;
    connection.subscribe(this.#inbox, {
      callback: (_, message) => {
        if (isUndelivered(message)) this.#task?.controller.abort();
      },
    });
    this.#waitForTask();
  }

  /** Gives the task back, and takes no more. */
  close(): void {
    this.#answer({ type: 'returned' });
    this.#task = null;
    this.#timers.clearAll();
    this.#subscription?.unsubscribe();
  }

  #waitForTask(): void {
    this.#task = null;
    this.#timers.clearAll();
    this.#subscription = this.#connection.subscribe(this.#subject, {
      queue: QUEUE,
      max: 1,
      callback: (_, message) => void this.#perform(message).catch(this.#fail),
    });
  }

  async #perform(message: Msg): Promise<void> {
    const task = { reply: message.reply ?? createInbox(), controller: new AbortController() };
    this.#task = task;
    this.#sendHeartbeat();
    const result = await this.#pool.run(message.json(), task.controller.signal);
    if (this.#task !== task) return;
    // First, so that this process is free when the run gets the result and offers its next task.
    this.#waitForTask();
    const answer: Answer = result === null ? { type: 'crashed' } : { type: 'result', result };
    publish(this.#connection, task.reply, answer);
  }

  #sendHeartbeat(): void {
    this.#answer({ type: 'working' });
    this.#timers.set('heartbeat', WORKING_MS, () => this.#sendHeartbeat());
  }

  #answer(answer: Answer): void {
    if (this.#task !== null) publish(this.#connection, this.#task.reply, answer, this.#inbox);
  }
}
