import { catchError, of, repeat, Subject, type Subscription, takeWhile } from 'rxjs';
import { fromJson } from '../../../../../machines/util/parse-json.ts';
import { parseHeader, parseRecord } from '../../../../core/trace/reader.ts';
import { type WorldJson, worldFromJson } from '../../../../core/trace/world.ts';
import { abortable } from '../../../../core/util/abort.ts';
import { keepAroundFailure, readFailureMs } from '../failure-window.ts';
import { MAX_RECORDS, type Recording } from './recording.ts';
import { silences } from './silence.ts';

/**
 * The sources of a recording: a server, a file, or the page itself. All of them send JSON lines: the
 * header, the records, `{"before":…}` with the state of the cluster after a gap, and `{"end":true}`.
 */

/** How long to wait before the next attempt to reach the server. */
const RETRY_MS = 1000;

/** `fetch` fails with a TypeError, and an abort with a DOMException. Any other error stays unhandled. */
function reportUnlessOffline(error: unknown): false {
  if (!(error instanceof TypeError || error instanceof DOMException)) void Promise.reject(error);
  return false;
}

/** Receives records from the program that served this page. When it has ended and is started again, it continues. */
export function listenTo(
  open: (signal: AbortSignal) => Promise<Response>,
  recording: Recording,
): Subscription {
  const read = async (signal: AbortSignal) => {
    const response = await open(signal);
    if (!response.ok || response.body === null) return false;
    const reader = new LineReader(recording, 'live');
    const chunks = new Subject<void>();
    const watching = silences(chunks).subscribe(() => signal.aborted || recording.setSilent(true));
    await readAll(response.body, (text) => {
      signal.throwIfAborted();
      chunks.next();
      recording.setSilent(false);
      reader.push(text);
    }).catch(reportUnlessOffline);
    watching.unsubscribe();
    if (recording.ended || signal.aborted) return true;
    recording.setSilent(true);
    return false;
  };
  return abortable(read)
    .pipe(
      catchError((error) => of(reportUnlessOffline(error))),
      repeat({ delay: RETRY_MS }),
      takeWhile((isOver) => !isOver),
    )
    .subscribe();
}

/**
 * Reads a trace file that the user has selected, in pieces.
 * @param onBegin called before the file replaces the recording. A file that is no trace only adds a problem
 */
export async function readFile(file: File, recording: Recording, onBegin: () => void): Promise<void> {
  const reader = new LineReader(recording, file.name, onBegin, await readFailureMs(file));
  await readAll(file.stream(), (text) => reader.push(text));
  reader.end();
}

/** Reads a trace that was written into the page. */
export function readEmbedded(text: string, recording: Recording): void {
  const reader = new LineReader(recording, 'embedded in this page');
  reader.push(text);
  reader.end();
}

async function readAll(
  bytes: ReadableStream<Uint8Array<ArrayBuffer>>,
  take: (text: string) => void,
): Promise<void> {
  const stream = bytes.pipeThrough(new TextDecoderStream()).getReader();
  for (;;) {
    const { done, value } = await stream.read();
    if (done) return;
    take(value);
  }
}

class LineReader {
  readonly #recording: Recording;
  readonly #name: string;
  readonly #onBegin: () => void;
  readonly #keep: ReturnType<typeof keepAroundFailure>;
  #rest = '';
  #number = 0;
  #isTrace = false;

  constructor(recording: Recording, name: string, onBegin = () => {}, failureMs = Number.POSITIVE_INFINITY) {
    this.#keep = keepAroundFailure(failureMs, { records: MAX_RECORDS, characters: Number.POSITIVE_INFINITY });
    this.#onBegin = onBegin;
    this.#recording = recording;
    this.#name = name;
  }

  push(text: string): void {
    const lines = (this.#rest + text).split('\n');
    this.#rest = lines.pop() ?? '';
    for (const line of lines) this.#take(line);
  }

  end(): void {
    if (this.#rest !== '') this.#take(this.#rest);
    if (this.#number === 0) this.#recording.problem(`${this.#name} is empty`);
    if (this.#isTrace) this.#recording.finish();
  }

  #take(line: string): void {
    if (line.trim() === '') return;
    this.#number += 1;
    if (this.#number === 1 || (this.#recording.isManual && line.startsWith('{"format":')))
      return this.#begin(line);
    // Records cannot be read without a valid header.
    if (!this.#isTrace) return;
    if (line.startsWith('{"before":')) {
      const { before, missed, world } = fromJson(line) as Base;
      this.#recording.rebase(before, missed, worldFromJson(world));
    } else if (line === '{"end":true}') {
      this.#recording.finish();
    } else {
      const record = parseRecord(line);
      if ('problem' in record) this.#recording.problem(`line ${this.#number} ${record.problem}`);
      else for (const kept of this.#keep(record, line.length)) this.#recording.append(kept);
    }
  }

  #begin(line: string): void {
    const header = parseHeader(line);
    this.#isTrace = !('problem' in header);
    if ('problem' in header) return this.#recording.problem(`${this.#name} ${header.problem}`);
    this.#onBegin();
    this.#recording.begin(header);
  }
}

type Base = { readonly before: number; readonly missed: number; readonly world: WorldJson };
