const TASK_NUMBER = 0;
const STEP_TIMEOUT = 1;
const LOOP_TURNS = 2;
const LABEL_BYTES = 3;
const HEADER_BYTES = 16;
/** Enough for an actor's name, whose id has at most 1 KiB. */
const MAX_LABEL_BYTES = 4096;

/** Shared memory in which the main thread notes what it runs. The watchdog reads it while that thread is held. */
export class TaskBoard {
  readonly memory: SharedArrayBuffer;
  readonly #numbers: Int32Array;
  readonly #label: Buffer;
  #tasks = 0;

  constructor(memory = new SharedArrayBuffer(HEADER_BYTES + MAX_LABEL_BYTES)) {
    this.memory = memory;
    this.#numbers = new Int32Array(memory, 0, HEADER_BYTES / 4);
    this.#label = Buffer.from(memory, HEADER_BYTES);
  }

  /** Identifies the call into user code that runs now; 0 between such calls. */
  get taskNumber(): number {
    return Atomics.load(this.#numbers, TASK_NUMBER);
  }

  beginTask(): void {
    this.#tasks = (this.#tasks % 2 ** 30) + 1;
    Atomics.store(this.#numbers, TASK_NUMBER, this.#tasks);
  }

  endTask(): void {
    Atomics.store(this.#numbers, TASK_NUMBER, 0);
  }

  /** The time limit of the running task; 0 if it must not be interrupted. */
  get stepTimeoutMs(): number {
    return Atomics.load(this.#numbers, STEP_TIMEOUT);
  }

  set stepTimeoutMs(ms: number) {
    Atomics.store(this.#numbers, STEP_TIMEOUT, ms);
  }

  /** Changes whenever the event loop has turned. It is 0 while the user's modules load, which may take long. */
  get loopTurns(): number {
    return Atomics.load(this.#numbers, LOOP_TURNS);
  }

  countLoopTurn(): void {
    Atomics.store(this.#numbers, LOOP_TURNS, (this.loopTurns % 2 ** 30) + 1);
  }

  /** Names the task to which the running code belongs, also after an `await`. */
  get label(): string {
    return this.#label.toString('utf8', 0, Atomics.load(this.#numbers, LABEL_BYTES));
  }

  set label(text: string) {
    Atomics.store(this.#numbers, LABEL_BYTES, text === '' ? 0 : this.#label.write(text));
  }
}
