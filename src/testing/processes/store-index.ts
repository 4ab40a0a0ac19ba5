import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { counted, shortened } from '../../util/format.ts';
import { htmlDocument } from '../../util/html/document.ts';
import { element, escaped } from '../../util/html/markup.ts';
import { PAGE_STYLE } from '../../util/html/style.ts';
import type { CombinedResults, Results } from './results.ts';

/** `index.html` of a store: its runs, the newest first. */

const TITLE = 'Runs of actorum test';
/** Each run reads the results of so many others. */
const MOST_RUNS = 200;
const MOST_LETTERS = 240;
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
 * Writes the index of a store again. It never replaces another page of that name, and never hides a verdict by an error.
 * @returns the file; null if it was not written
 */
export function writeIndex(root: string): string | null {
  const file = join(root, 'index.html');
  try {
    if (existsSync(file) && !readFileSync(file, 'utf8').includes(`<title>${TITLE}</title>`)) return null;
    const names = readdirSync(root).filter((name) => RUN_NAME.test(name));
    const shown = names.sort().reverse().slice(0, MOST_RUNS);
    const some = shown.length < names.length ? `The newest ${shown.length} of ` : '';
    const body = `<h1>${TITLE}</h1>
<p class="facts">${some}${counted(names.length, 'run')}. Each test writes this page again.</p>
<ol>${shown.map((name) => entry(root, name)).join('\n')}</ol>`;
    // Several tests may share a store.
    const draft = `${file}.${process.pid}`;
    writeFileSync(draft, htmlDocument({ title: TITLE, style: STYLE, body }));
    renameSync(draft, file);
    return file;
  } catch {
    return null;
  }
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
${lines.map((line) => `<p>${escaped(shortened(line, MOST_LETTERS))}.</p>`).join('')}
<p><code>${escaped(command)}</code></p></li>`;
}

function describe(file: string) {
  try {
    const all = JSON.parse(readFileSync(file, 'utf8')) as Results | CombinedResults;
    const runs = ('runs' in all ? all.runs : [all]) as readonly Results[];
    const [kind, verdict] = VERDICTS[`${all.valid}`];
    return {
      kind: kind === 'good' && runs.some(({ notExercised }) => notExercised?.length) ? 'fair' : kind,
      verdict,
      workload: String(all.workload),
      lines: runs.flatMap(({ headlines }) => headlines.slice(-1).map(String)),
      command: String(runs[0]?.command ?? ''),
    };
  } catch {
    const lines = ['The run has not ended, or its results.json cannot be read'];
    return { kind: 'fair', verdict: 'no result', workload: '', lines, command: '' };
  }
}
