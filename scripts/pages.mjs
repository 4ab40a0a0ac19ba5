// The pages of the live view, of the console and of `actorum play`, each one self-contained HTML file, and the script of every report.
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { transformSync } from 'esbuild';

const PAGE = 'src/tools/ui/inspect/page';
const PLAY = 'src/tools/ui/play/page';
const CONSOLE = 'src/server/console';
const RAFT = 'machines/raft';
const CHARTS = 'docs/charts';
/** A function with its docstring, or any other line. */
const FUNCTION_OR_LINE = /^(?:\/\*\*(?:(?!\*\/).)*\*\/\n)?(?:export )?function (\w+)\(.*?^\}$|^[^\n]+/gms;
const RAFT_OVERVIEW = JSON.stringify(readFileSync(`${CHARTS}/raft-overview.svg`, 'utf8'));
const charts = () => ({ CHART_DRAWINGS: JSON.stringify(drawings()), RAFT_OVERVIEW });

/**
 * Builds dist/report-page.js, and dist/inspect-page.json: the live view with the
 * drawings of our charts, and the script that draws other charts, which is much larger.
 * @param build esbuild's function
 */
export async function buildPages(build) {
  writeFileSync('dist/report-page.js', await bundleOf(build, 'src/tools/report/page/main.ts', {}));
  const script = await bundleOf(build, `${PAGE}/main.tsx`, charts());
  const drawing = await bundleOf(build, `${PAGE}/draw.ts`, {});
  const page = pageOf([PAGE], script, drawing);
  const [start, end] = page.split('/*DRAWING*/');
  writeFileSync('dist/inspect-page.json', JSON.stringify({ start, drawing, end }));
  await buildPlayPage(build);
}

/** Builds dist/console.html.gz. */
export async function buildConsole(build) {
  const own = await bundleOf(build, `${CONSOLE}/main.tsx`, charts());
  // Nodes send this file as it is.
  writeFileSync('dist/console.html.gz', gzipSync(pageOf([PAGE, CONSOLE], own)));
}

/** Builds dist/play/index.html. It contains the source of Raft, so that it can show the code of a transition. */
async function buildPlayPage(build) {
  // Only the chart and the files that it imports have transitions or guards.
  const actions = readFileSync(`${RAFT}/raft.actions.ts`, 'utf8').replace(/^import type [^;]*;/gm, '');
  const files = readdirSync(RAFT)
    .filter((name) => name.startsWith('raft.') || actions.includes(`'./${name}'`))
    .sort()
    .map((name) => `${RAFT}/${name}`);
  // The page shows only the chart and its guards. Empty lines replace the rest, so that line numbers stay correct.
  const guards = actions.slice(actions.indexOf(': guard('));
  const readShown = (file) => {
    const source = readFileSync(file, 'utf8');
    if (/raft\.(machine|actions)\.ts$/.test(file)) return source;
    return source
      .replace(FUNCTION_OR_LINE, (code, name) =>
        name && guards.includes(`.${name})`) ? code : code.replace(/.+/g, ''),
      )
      .trimEnd();
  };
  const sources = JSON.stringify(Object.fromEntries(files.map((file) => [file, readShown(file)])));
  const define = { RAFT_OVERVIEW, RAFT_SOURCES: JSON.stringify(gzipSync(sources).toString('base64')) };
  // The page is also published without the package.
  const script = await bundleOf(build, `${PLAY}/main.tsx`, define, true);
  mkdirSync('dist/play', { recursive: true });
  writeFileSync('dist/play/index.html', pageOf([PLAY], script));
}

/** Fills src/tools/ui/page.html with the head of the last folder, with the styles of all folders, and with the script. */
function pageOf(folders, script, ...laterScripts) {
  const sheets = [`${PAGE}/shared.css`, ...folders.map((folder) => `${folder}/style.css`)];
  const css = sheets.map((file) => readFileSync(file, 'utf8')).join('');
  const style = transformSync(css, { loader: 'css', minifyWhitespace: true }).code;
  // All drawings of charts contain the same style.
  const [, drawingStyle] = /<style>([^<]*)</.exec(drawings().raft);
  const parts = {
    // The content security policy of the page allows only these scripts and styles, by their hashes.
    'SCRIPT-HASHES': [script, ...laterScripts].map(hashOf).join(' '),
    'STYLE-HASHES': [style, drawingStyle].map(hashOf).join(' '),
    '/*STYLE*/': style,
    '/*SCRIPT*/': script,
  };
  const head = readFileSync(`${folders.at(-1)}/head.html`, 'utf8').trim();
  const template = readFileSync('src/tools/ui/page.html', 'utf8').replace('<!--HEAD-->', head);
  return template.replace(/(SCRIPT|STYLE)-HASHES|\/\*(STYLE|SCRIPT)\*\//g, (part) => parts[part]);
}

function hashOf(script) {
  return `'sha256-${createHash('sha256').update(script).digest('base64')}'`;
}

/** The committed drawings by the id of their chart, without overviews. A test checks that they match the charts. */
function drawings() {
  const files = readdirSync(CHARTS).filter((name) => /(?<!-overview)\.svg$/.test(name));
  return Object.fromEntries(
    files.sort().map((name) => [name.slice(0, -'.svg'.length), readFileSync(`${CHARTS}/${name}`, 'utf8')]),
  );
}

/** Joins licences, and prints terms that several of them share only once. */
function joinLicences(licences) {
  const owners = new Map();
  const shorten = (licence) => {
    const start = licence.search(/Permission (?:is hereby granted|to use)/);
    if (start < 0) return licence.replace(/^ +/gm, '');
    const [name] = licence.split(' ');
    const owner = owners.getOrInsert(licence.slice(start).replace(/\W+/g, ' ').trim(), name);
    return owner === name ? licence : `${licence.slice(0, start)}Its terms are those of ${owner}, above.\n`;
  };
  return licences.map(shorten).join('\n');
}

async function bundleOf(build, entry, define, hasLicences = false) {
  const { outputFiles, licences } = await build({
    entryPoints: [entry],
    bundle: true,
    write: false,
    platform: 'browser',
    target: 'es2022',
    format: 'esm',
    minify: true,
    // Embedded files stay on one line.
    supported: { 'template-literal': false },
    legalComments: 'none',
    logLevel: 'warning',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    define: { ...define, 'globalThis.process': 'undefined' },
  });
  const notice = hasLicences
    ? `/* This page contains these packages.\n\n${joinLicences(licences())}*/\n`
    : '';
  // A browser hashes a script without its carriage returns.
  const script = outputFiles[0].text + notice.replaceAll('\r', '');
  // In HTML, a script ends at the first closing tag, even inside a string.
  return script.replaceAll('</script', '<\\/script');
}
