import { hostname } from 'node:os';
import { createInbox, type Msg, type NatsConnection, type Subscription } from '@nats-io/transport-node';
import { type ChildProcessHandle, coresForChildProcesses, startChildProcess } from '../host/child-process.ts';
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
import { UsageError } from '../util/usage.ts';
import { command, jobs, parse } from './command.ts';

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

const print = (text: string) => process.stdout.write(`${text}\n`);

/** Works until SIGINT or SIGTERM. Resolves with the exit code. @throws UsageError */
export async function workerCommand(args: readonly string[]): Promise<number> {
  const given = parse(WORKER, args);
  if (given === null) return 0;
  const [url] = given.operands;
  const processes = given.jobs ?? coresForChildProcesses();
  const connection = await connectTo(url, 'actorum worker');
  const build = ownBuild();
  const here: Introduction = { build, machine: hostname(), processes };
  const strangers = new Set<string>();
  connection.subscribe(WHO, {
    callback: (_, message) => {
      publish(connection, HERE, here);
      const other = message.string();
      if (other === build || strangers.has(other)) return;
      strangers.add(other);
      print(`A run of ${other} asks for workers. It gets none here, because this is ${build}.`);
    },
  });
  publish(connection, HERE, here);
  const failure = await new Promise<string | null>((resolve) => {
    const seats = Array.from({ length: processes }, () => new Seat(connection, `${SEEDS}.${build}`, resolve));
    const stop = () => {
      for (const seat of seats) seat.close();
      resolve(null);
    };
    process.once('SIGINT', stop).once('SIGTERM', stop);
    print(`${processes} processes wait for seeds from ${url}. Ctrl-C ends them.`);
  });
  await connection.drain();
  if (failure === null) return 0;
  throw new UsageError(`a process ${failure} before its first seed`, 'try a smaller --jobs');
}

/** One process, which does one task at a time. */
class Seat {
  readonly #connection: NatsConnection;
  readonly #subject: string;
  readonly #fail: (how: string) => void;
  /** The server sends a message here when a run that has given a task has ended. */
  readonly #inbox = createInbox();
  readonly #timers = new NamedTimers();
  #child: ChildProcessHandle;
  #subscription: Subscription | null = null;
  /** Where the run expects the answers to the present task. */
  #reply: string | null = null;

  /** @param fail called if the process cannot start */
  constructor(connection: NatsConnection, subject: string, fail: (how: string) => void) {
    this.#connection = connection;
    this.#subject = subject;
    this.#fail = fail;
    connection.subscribe(this.#inbox, {
      callback: (_, message) => {
        if (this.#reply !== null && isUndelivered(message)) this.#restart();
      },
    });
    this.#child = this.#start();
  }

  /** Gives the task back, and ends the process. */
  close(): void {
    this.#answer({ type: 'returned' });
    this.#leave();
  }

  #start(): ChildProcessHandle {
    const child = startChildProcess(['sim', '--worker'], {
      onReady: () => this.#waitForTask(),
      onAnswer: (result) => {
        if (child !== this.#child) return;
        const reply = this.#reply;
        // First, so that this process is free when the run gets the result and offers its next task.
        this.#waitForTask();
        if (reply !== null) publish(this.#connection, reply, { type: 'result', result } satisfies Answer);
      },
      onEnd: (how) => {
        if (child !== this.#child) return;
        if (this.#subscription === null) return this.#fail(how);
        this.#answer({ type: 'crashed', how });
        this.#restart();
      },
    });
    return child;
  }

  #waitForTask(): void {
    this.#reply = null;
    this.#timers.clearAll();
    this.#subscription = this.#connection.subscribe(this.#subject, {
      queue: QUEUE,
      max: 1,
      callback: (_, message) => this.#take(message),
    });
  }

  #take(message: Msg): void {
    this.#reply = message.reply ?? null;
    this.#child.send(message.json());
    this.#sendHeartbeat();
  }

  #sendHeartbeat(): void {
    this.#answer({ type: 'working' });
    this.#timers.set('heartbeat', WORKING_MS, () => this.#sendHeartbeat());
  }

  #answer(answer: Answer): void {
    if (this.#reply !== null) publish(this.#connection, this.#reply, answer, this.#inbox);
  }

  #leave(): void {
    this.#reply = null;
    this.#timers.clearAll();
    this.#subscription?.unsubscribe();
    const child = this.#child;
    this.#child = IDLE;
    child.kill();
  }

  #restart(): void {
    this.#leave();
    this.#child = this.#start();
  }
}

/** Stands for a process that has ended. */
const IDLE: ChildProcessHandle = { send() {}, kill() {}, pid: undefined };
