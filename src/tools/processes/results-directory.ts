import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { makeDirectory } from '../../core/platform/make-directory.ts';
import { counted, messageOf, shortened } from '../../core/util/format.ts';
import { writing } from '../../core/util/usage.ts';
import type { HistoryEvent } from '../histories/index.ts';
import { htmlDocument } from '../html/document.ts';
import { element, escaped } from '../html/markup.ts';
import { PAGE_STYLE } from '../html/style.ts';
import { tryFiles } from '../util/try-files.ts';
import type { CombinedResults, RunResults } from './results.ts';

/** Reads of large sets make a history longer than a string can be, so it is written in parts. */
const EVENTS_AT_ONCE = 1000;

/** The output of a run: a new directory in the store. */
export class ResultsDirectory {
  /** The run's own directory. */
  readonly directory: string;

  /**
   * Makes the directory, and the link `latest` to it.
   * @param wallMs the name of the directory, in milliseconds since 1970
   * @throws UsageError if no directory can be made there
   */
  constructor(root: string, wallMs: number) {
    const name = new Date(wallMs).toISOString().replaceAll(/[-:]/g, '');
    this.directory = join(root, name);
    writing('--store', root, () => makeDirectory(join(this.directory, 'node-logs')), 'directory');
    const latest = join(root, 'latest');
    // Some file systems have no symbolic links. The run does not need this one.
    tryFiles(() => {
      rmSync(latest, { force: true });
      symlinkSync(name, latest);
    });
  }

  /** The path of a file of this run. */
  fileOf(name: string): string {
    return join(this.directory, name);
  }

  /** Makes a directory for the stderr of the nodes. @param part the part of the run; empty if there is only one */
  logDirOf(part: string): string {
    const directory = join(this.directory, 'node-logs', part);
    makeDirectory(directory);
    return directory;
  }

  /**
   * Makes a directory for the data of the nodes: a new one, so that no run begins with the state of another.
   * @param parent if undefined, it is in the run's own directory
   * @throws UsageError if no directory can be made there
   */
  dataDirOf(part: string, parent: string | undefined): string {
    if (parent !== undefined) {
      writing('--data-dir', parent, () => makeDirectory(parent), 'directory');
      return writing('--data-dir', parent, () => mkdtempSync(join(parent, 'test-')), 'directory');
    }
    const directory = this.fileOf(part === '' ? 'data' : `data-${part}`);
    mkdirSync(directory);
    return directory;
  }

  writeHistory(events: readonly HistoryEvent[], part: string): void {
    const file = this.fileOf(part === '' ? 'history.jsonl' : `history-${part}.jsonl`);
    for (let from = 0; from <= events.length; from += EVENTS_AT_ONCE) {
      const lines = events.slice(from, from + EVENTS_AT_ONCE).map((event) => `${JSON.stringify(event)}\n`);
      writeFileSync(file, lines.join(''), { flag: from === 0 ? 'w' : 'a' });
    }
  }

  writeResults(results: object): void {
    writeFileSync(this.fileOf('results.json'), `${JSON.stringify(results, null, 2)}\n`);
  }
}

/** `index.html` of a store: its runs, the newest first. */

const TITLE = 'Runs of actorum test';
/** Each run reads the results of so many others. */
const MAX_RUNS = 200;
const MAX_LETTERS = 240;
/** The name of a run's directory: its start in UTC. */
const RUN_NAME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)\.\d+Z$/;

const VERDICTS = {
  true: ['good', 'valid'],
  false: ['bad', 'not valid'],
  unknown: ['fair', 'unknown'],
} as const;

const STYLE = `${PAGE_STYLE}
body { max-width: 75rem; }
h1 { font-size: clamp(1.3rem, 2.6vw, 1.8rem); }
ol { list-style: none; padding: 0; }
li { border-left: 6px solid; background: var(--panel); border-radius: 6px; padding: 0.5rem 1rem; margin: 0.6rem 0; }
li p { margin: 0.15rem 0; color: var(--ink); font-size: 0.95rem; }
li .head { display: flex; flex-wrap: wrap; gap: 0 1rem; align-items: baseline; font-size: 1.05rem; }
li .head b { min-width: 5.5rem; }
li .files { margin-left: auto; display: flex; flex-wrap: wrap; gap: 0 1rem; font-size: 0.95rem; }
li code, li time { color: var(--soft); font-size: 0.85rem; }
a { color: var(--accent); }
@media (max-width: 600px) { li .files { margin-left: 0; } }
`;

/**
 * Writes the index of a store again. It never replaces another page of that name, and a file's error never hides a verdict.
 * @returns the file; null if it was not written
 */
export function writeIndex(root: string): string | null {
  const file = join(root, 'index.html');
  const written = tryFiles(() => {
    if (existsSync(file) && !readFileSync(file, 'utf8').includes(`<title>${TITLE}</title>`)) return null;
    const names = readdirSync(root).filter((name) => RUN_NAME.test(name));
    const shown = names.sort().reverse().slice(0, MAX_RUNS);
    const some = shown.length < names.length ? `The newest ${shown.length} of ` : '';
    const body = `<h1>${TITLE}</h1>
<p class="facts">${some}${counted(names.length, 'run')}. This page is updated after each test.</p>
<ol>${shown.map((name) => entry(root, name)).join('\n')}</ol>`;
    // Several tests may share a store.
    const draft = `${file}.${process.pid}`;
    writeFileSync(draft, htmlDocument({ title: TITLE, style: STYLE, body }));
    renameSync(draft, file);
    return file;
  });
  return written ?? null;
}

function entry(root: string, name: string): string {
  const { kind, verdict, workload, lines, command } = describe(join(root, name, 'results.json'));
  const files = readdirSync(join(root, name)).filter((file) =>
    /^(report|results|history|node-logs)/.test(file),
  );
  const links = files
    .sort((a, b) => Number(b === 'report.html') - Number(a === 'report.html'))
    .map((file) => element('a', { href: `${name}/${encodeURIComponent(file)}` }, escaped(file)));
  const time = name.replace(RUN_NAME, '$1-$2-$3 $4:$5:$6 UTC');
  return `<li class="${kind}"><p class="head"><b class="${kind}">${verdict}</b><span>${escaped(workload)}</span>
<time>${time}</time><span class="files">${links.join('')}</span></p>
${lines.map((line) => `<p>${escaped(shortened(line, MAX_LETTERS))}.</p>`).join('')}
<p><code>${escaped(command)}</code></p></li>`;
}

function describe(file: string) {
  try {
    const all = fromJson(readFileSync(file, 'utf8')) as RunResults | CombinedResults;
    const runs = ('runs' in all ? all.runs : [all]) as readonly RunResults[];
    const [kind, verdict] = VERDICTS[`${all.valid}`];
    return {
      kind: kind === 'good' && runs.some(({ notExercised }) => notExercised?.length) ? 'fair' : kind,
      verdict,
      workload: String(all.workload),
      // The headlines of a run that is not valid are its failures. The last one is decisive.
      lines: runs.flatMap(({ valid, headlines }) =>
        headlines
          .slice(valid === false ? 0 : -1)
          .reverse()
          .map(String),
      ),
      command: String(runs[0]?.command ?? ''),
    };
  } catch (error) {
    // Another program may have written the file, so it can have any shape.
    const lines = ['The run has not ended, or its results.json cannot be read'];
    if (existsSync(file)) lines.push(messageOf(error));
    return { kind: 'fair', verdict: 'no result', workload: '', lines, command: '' };
  }
}
