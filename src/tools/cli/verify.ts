import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import type { Json } from '../../../machines/util/json.ts';
import { parseJson } from '../../../machines/util/parse-json.ts';
import { monotonicMs } from '../../core/platform/clock.ts';
import { exceedsHeapShare, readOldSpaceLimit } from '../../core/platform/memory.ts';
import { counted, formatNumber } from '../../core/util/format.ts';
import { commandLine } from '../../core/util/shell.ts';
import { UsageError } from '../../core/util/usage.ts';
import { createDecoder, NotUtf8Error } from '../../core/util/utf8.ts';
import { findJsonFault } from '../../core/wire/values.ts';
import { Column } from '../histories/column.ts';
import { HistoryError, type HistoryEvent } from '../histories/history.ts';
import { findInitialValue, withEmptyRegisters } from '../histories/initial-value.ts';
import { withFinalRead } from '../histories/jepsen.ts';
import { show } from '../histories/json.ts';
import { readHistory } from '../histories/parse.ts';
import { openReport, writeReport } from '../report/file.ts';
import { HistoryRecording } from '../report/recording.ts';
import { tryFiles } from '../util/try-files.ts';
import { checkAsRecorded } from '../workloads/checker-event.ts';
import { WORKLOAD_NAMES, WORKLOADS } from '../workloads/index.ts';
import { conclude, formatConclusion, judgeHistory, withConclusion } from '../workloads/verdict.ts';
import { type CheckContext, type HistoryVerdict, headlineText } from '../workloads/workload.ts';
import { command, parse, seconds } from './command.ts';
import { consistencyModelsOption } from './options.ts';
import { showStatus, style, warnAs } from './terminal.ts';

const warn = warnAs('verify');

const VERIFY = command(
  'verify',
  "Checks a recorded history with the same checkers as \"actorum test\". It reads Jepsen's or Maelstrom's history.edn, the equivalent JSON or JSON Lines (as used by elle-cli), and Actorum's history.jsonl.",
)
  .argument('<file>')
  .option(
    '-w, --workload <name>',
    `${WORKLOAD_NAMES.join(', ')} (default: detected from the operations in the file)`,
  )
  .addOption(consistencyModelsOption())
  .option(
    '--initial-value <json>',
    'the value of each register before its first write, such as 0 (default: registers start empty)',
  )
  .option(
    '--check-budget <s>',
    'time limit for the linearizability check, in seconds; if it is exceeded, the verdict is unknown',
    seconds,
    60,
  )
  .option('--out <file>', 'write a self-contained HTML report')
  .option('--json', 'print the result as JSON only')
  .addHelpText(
    'after',
    `
Examples:
  npx actorum verify store/latest/history.jsonl
  npx actorum verify history.edn -w txn-list-append --consistency-models snapshot-isolation --out report.html

Exit status: 0 valid, 1 not valid, 2 unknown, malformed input or invalid usage.`,
  );

/** This many first events are searched for the workload, and for an initial value. */
const SAMPLED_EVENTS = 1000;
const WITH_REGISTERS = WORKLOADS.filter(({ recorded }) => recorded?.hasRegisters).map(({ name }) => name);
const CHECKERS = `verify has checkers for ${WORKLOAD_NAMES.join(', ')}; it has none for other tests of Jepsen, such as bank, long-fork or mutex`;

const MIB = 2 ** 20;
/** A smaller file is read too quickly for a display of progress. */
const LARGE_BYTES = 4 * MIB;

/**
 * `actorum verify`: checks the history in a file.
 * @returns the exit code: 0 valid, 1 not valid, 2 unknown or malformed
 * @throws UsageError if the command line is wrong, or a file cannot be read or written
 */
export async function verifyCommand(args: readonly string[]): Promise<number> {
  try {
    return await verify(args);
  } catch (error) {
    if (!(error instanceof HistoryError)) throw error;
    warn(error.message);
    return 2;
  }
}

async function verify(args: readonly string[]): Promise<number> {
  const options = readOptions(args);
  if (options === null) return 0;
  const { file, workload, out, json } = options;
  if (out !== undefined) openReport(out, '--out');
  const history = new HistoryFile(file, workload.name);
  let verdict: HistoryVerdict;
  try {
    verdict = check(history, options);
  } catch (error) {
    if (!(error instanceof HistoryError)) throw error;
    history.showProgress('');
    error.message = history.explain(error);
    throw error;
  }
  history.showProgress('');
  if (
    verdict.valid === false &&
    options.initialValue === undefined &&
    WITH_REGISTERS.includes(workload.name)
  ) {
    verdict = { ...verdict, notes: [...suggestInitialValue(history, args), ...(verdict.notes ?? [])] };
  }
  const judgements = judgeHistory(verdict);
  verdict = withConclusion(verdict, judgements);
  const command = commandLine('verify', args);
  const { recording } = history;
  if (out !== undefined) {
    const source = recording.sourceOf({ workload: workload.name, command, name: basename(file), verdict });
    await writeReport(out, [source], '--out');
  }
  const { valid, headlines, anomalies, notes = [], details } = verdict;
  const lines = headlines.map((one) => headlineText(one));
  // The checkers draw nothing at random, but readers of `actorum test --json` expect a seed.
  const results = { valid, workload: workload.name, seed: 0, file, operations: recording.countOperations() };
  const text = json
    ? JSON.stringify({ ...results, headlines: lines, anomalies, notes, ...details }, null, 2)
    : printed(
        file,
        recording,
        verdict,
        out === undefined ? `For an HTML report: ${command} --out report.html` : `report: ${out}`,
      );
  process.stdout.write(`${text}\n`);
  return conclude(judgements).exitCode;
}

function readOptions(args: readonly string[]) {
  const given = parse(VERIFY, args);
  if (given === null) return null;
  const { out, json, consistencyModels } = given;
  const [file] = given.operands;
  if (out !== undefined && isSameFile(out, file))
    throw new UsageError(
      `--out is "${out}", which is the history`,
      'choose another file, such as report.html',
    );
  const name = given.workload ?? workloadOf(file);
  const ofModel = WORKLOADS.find(({ recorded }) => recorded?.elleModels?.includes(name));
  if (ofModel !== undefined)
    throw new UsageError(`-w is "${name}", which is a model of elle-cli`, `write -w ${ofModel.name}`);
  const workload = WORKLOADS.find((one) => one.name === name);
  if (workload === undefined) throw new UsageError(`-w is "${name}", which has no checker`, CHECKERS);
  const settings = workload.settings?.includes('consistencyModels') ? { consistencyModels } : {};
  if (consistencyModels !== undefined && settings.consistencyModels === undefined)
    warn(`--consistency-models has no effect on ${name}`);
  const budgetMs = 1000 * given.checkBudget;
  const initialValue = readInitialValue(given.initialValue, name);
  return { file, workload, settings, initialValue, budgetMs, out, json };
}

function readInitialValue(text: string | undefined, workload: string): Json | undefined {
  if (text === undefined) return undefined;
  if (!WITH_REGISTERS.includes(workload)) {
    throw new UsageError(
      `--initial-value does not work with -w ${workload}`,
      `it is for the registers of ${WITH_REGISTERS.join(', ')}`,
    );
  }
  const value = parseJson(text) as Json | undefined;
  if (value !== undefined && findJsonFault(text, value, 'it') === null) return value;
  throw new UsageError(
    `--initial-value is "${text}"`,
    `it takes JSON, such as 0, null or '"text"', with numbers that a double can hold`,
  );
}

/** A note for a history that begins with a value which no client has written; none for other histories. */
function suggestInitialValue({ firstEvents }: HistoryFile, args: readonly string[]): string[] {
  const found = findInitialValue(firstEvents);
  if (found === undefined) return [];
  const command = commandLine('verify', [...args, '--initial-value', JSON.stringify(found.value)]);
  return [
    `Key ${show(found.key)} begins with ${show(found.value)}, which no client had written. If registers start with this value, run: ${command}`,
  ];
}

/**
 * The workload of a file without `-w`: that of the first operation that only one workload has. Sets, counters and the
 * conflict store share their operations with other workloads, and a wrong guess would give a wrong verdict.
 */
function workloadOf(file: string): string {
  const history = new HistoryFile(file, '');
  const seen = new Set<string>();
  let hasSessions = false;
  // A pipe can be read only once.
  for (const { process, f, value, session } of history.isPipe() ? [] : history.events()) {
    const steps = f === 'txn' && Array.isArray(value) ? value.filter(Array.isArray) : [];
    const names = [f, ...steps.map(([name]) => String(name))];
    const detected = WORKLOADS.find(({ recorded }) => names.some((name) => name === recorded?.detectedBy));
    // ryw-kv has all operations of lin-kv, but its clients have sessions.
    hasSessions ||= session !== undefined;
    const isAmbiguous = detected?.name === 'lin-kv' && hasSessions;
    if (detected !== undefined && process !== 'nemesis' && !isAmbiguous) return detected.name;
    if (process !== 'nemesis') seen.add(f);
    if (history.firstEvents.length === SAMPLED_EVENTS) break;
  }
  // Our own histories of registers have a cas, but those of Jepsen need not.
  if (history.isJepsen && seen.has('write') && seen.isSubsetOf(new Set(['read', 'write']))) return 'lin-kv';
  const operations = seen.size === 0 ? '' : `, whose operations are ${[...seen].join(', ')}`;
  throw new UsageError(
    `-w is missing, and the workload cannot be detected from "${file}"${operations}`,
    CHECKERS,
  );
}

/** Whether two paths lead to one file, also through a link such as `store/latest`. */
function isSameFile(...paths: [string, string]): boolean {
  const [a, b] = paths.map((path) => tryFiles(() => statSync(path, { bigint: true })));
  return a !== undefined && a.dev === b?.dev && a.ino === b.ino;
}

function check(history: HistoryFile, options: NonNullable<ReturnType<typeof readOptions>>): HistoryVerdict {
  const { workload, settings, initialValue, budgetMs } = options;
  if (workload.checkStream !== undefined) {
    const stream =
      initialValue === undefined ? history.events() : withEmptyRegisters(history.events(), initialValue);
    return workload.checkStream(stream, settings);
  }
  const events = [...history.events()];
  const untilMs = monotonicMs() + budgetMs;
  const context: CheckContext = {
    isCancelled() {
      history.checkMemory(HEAP_SHARES.search);
      return monotonicMs() > untilMs;
    },
    circumstances: {},
    settings,
    initialValue,
    lacksFinalReads: history.recording.total === history.recording.countOperations().all.total,
  };
  // Only mode lww of the conflict store replies with timestamps.
  const mode = events.some(({ ts }) => ts !== undefined) ? 'lww' : 'vv';
  const chosen = WORKLOADS.find((one) => one.name === workload.name && one.mode === mode) ?? workload;
  const hasFinalReads = history.isJepsen && workload.recorded?.operations?.includes('final_read');
  return checkAsRecorded(chosen, hasFinalReads ? withFinalRead(events) : events, context);
}

function printed(file: string, recording: HistoryRecording, verdict: HistoryVerdict, report: string): string {
  const { total, ok, refused, fail, info } = recording.countOperations().all;
  const later =
    recording.total > total ? `; ${formatNumber(recording.total - total)} more after the load` : '';
  const { anomalies, notes = [] } = verdict;
  const outcomes = Object.entries({ ok, refused, failed: fail, unknown: info }).filter(
    ([, count]) => count > 0,
  );
  const firsts = anomalies.filter((one) => one === anomalies.find(({ type }) => type === one.type));
  return [
    [
      `${file}: ${counted(total, 'operation')}`,
      ...outcomes.map(([name, count]) => `${formatNumber(count)} ${name}`),
    ].join(', ') + later,
    report,
    '',
    ...notes.flatMap((note) => [note, '']),
    ...firsts.flatMap(({ text }) => [text, '']),
    ...formatConclusion(conclude(judgeHistory(verdict)), style),
  ].join('\n');
}

/** How much of the heap the history may take, and a search with it. The rest is for the tables of a checker. */
const HEAP_SHARES = { history: 0.65, search: 0.75 } as const;

/** A history that is read once, in chunks. */
class HistoryFile {
  readonly recording = new HistoryRecording();
  readonly firstEvents: HistoryEvent[] = [];
  isJepsen = false;
  readonly #file: string;
  readonly #workload: string;
  /** The index and the line of each event, for errors that only a checker finds. */
  readonly #indexes = new Column(Float64Array);
  readonly #lines = new Column();
  #isLarge = false;

  constructor(file: string, workload: string) {
    this.#file = file;
    this.#workload = workload;
  }

  *events(): Iterable<HistoryEvent> {
    const allowed = WORKLOADS.find(({ name }) => name === this.#workload)?.recorded?.operations;
    for (const { event, line, isJepsen } of readHistory(this.#chunks(), this.#file, this.#workload)) {
      if (event.process !== 'nemesis' && allowed?.includes(event.f) === false) {
        const problem = `is ${show(event.f)}; -w ${this.#workload} has ${allowed.join(', ')}. Check the name of the workload: ${CHECKERS}`;
        throw new HistoryError(`${this.#file} line ${line}`, 'f', problem);
      }
      this.isJepsen = isJepsen;
      this.#indexes.push(event.index);
      this.#lines.push(line);
      this.recording.add(event);
      if (this.firstEvents.length < SAMPLED_EVENTS) this.firstEvents.push(event);
      yield event;
    }
    this.showProgress(`checking ${counted(this.recording.total, 'operation')}`);
  }

  /** @throws UsageError if more than this share of the heap is in use */
  checkMemory(share: number): void {
    if (!exceedsHeapShare(share)) return;
    this.showProgress('');
    const mebibytes = Math.round(readOldSpaceLimit() / MIB);
    throw new UsageError(
      `"${this.#file}" needs more than the heap limit of ${mebibytes} MiB, after ${counted(this.#lines.length, 'event')}`,
      `raise the limit, as in NODE_OPTIONS=--max-old-space-size=${4 * mebibytes}`,
    );
  }

  isPipe(): boolean {
    const stats = this.#attempt(() => statSync(this.#file));
    return !stats.isFile() && !stats.isDirectory();
  }

  /** The text of an error, with its line. A checker names only the event (`placeOf`). */
  explain({ message }: HistoryError): string {
    const index = Number(/^event (\d+) \(process /.exec(message)?.[1]);
    for (let position = this.#indexes.length - 1; index >= 0 && position >= 0; position -= 1)
      if (this.#indexes.get(position) === index)
        return `${this.#file} line ${this.#lines.get(position)}: ${message}`;
    return message;
  }

  /** Writes to stderr, and on a terminal into one line. */
  showProgress(text: string): void {
    if (!this.#isLarge) return;
    if (process.stderr.isTTY) showStatus(text);
    else if (text !== '') process.stderr.write(`${text}\n`);
  }

  *#chunks(): Iterable<string> {
    const descriptor = this.#attempt(() => openSync(this.#file, 'r'));
    try {
      // The size of a pipe is 0.
      const { size } = fstatSync(descriptor);
      const stepBytes = process.stderr.isTTY ? MIB : Math.max(LARGE_BYTES, size / 10);
      const [buffer, decode] = [Buffer.alloc(MIB / 16), createDecoder({ stream: true })];
      for (let read = 0, shown = 0; ;) {
        const length = this.#attempt(() => readSync(descriptor, buffer));
        if (length === 0) return;
        this.checkMemory(HEAP_SHARES.history);
        yield this.#attempt(() => decode(buffer.subarray(0, length)));
        read += length;
        if (read < Math.max(LARGE_BYTES, shown + stepBytes)) continue;
        [shown, this.#isLarge] = [read, true];
        this.showProgress(
          `read ${formatNumber(Math.round(read / MIB))} MiB${size === 0 ? '' : ` (${Math.floor((100 * read) / size)} %)`}`,
        );
      }
    } finally {
      closeSync(descriptor);
    }
  }

  #attempt<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      if (error instanceof NotUtf8Error)
        throw new UsageError(
          `"${this.#file}" is not UTF-8`,
          'convert it to that encoding, such as with iconv',
        );
      const { code, message } = error as NodeJS.ErrnoException;
      const why =
        code === 'ENOENT'
          ? 'does not exist'
          : code === 'EISDIR'
            ? 'is a directory'
            : `cannot be read: ${message}`;
      throw new UsageError(
        `"${this.#file}" ${why}`,
        "pass a history.jsonl from actorum test, or Maelstrom's history.edn",
      );
    }
  }
}
