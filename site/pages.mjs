/** Copies the repository's Markdown into site/pages, and adapts its links to the site. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, extname, join, posix, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));
export const PAGES = join(ROOT, 'site/pages');

const ASSET = /\.(svg|png)$/;
/** Matches code as well as link targets, so that text that only looks like a link is skipped. */
const CODE_OR_LINK = /^```[\s\S]*?^```|`[^`\n]+`|\]\(([^)\s#:]+)(#[^)\s]*)?\)/gm;

/** Lists the files with an extension below a folder, as relative paths with forward slashes. */
export function listFiles(folder, extension) {
  return readdirSync(folder, { recursive: true })
    .filter((name) => name.endsWith(extension))
    .map((name) => name.replaceAll(sep, '/'))
    .sort();
}

export function writePage(path, text) {
  mkdirSync(dirname(join(PAGES, path)), { recursive: true });
  writeFileSync(join(PAGES, path), text);
}

/** Maps the path of a file or folder in the repository to its path in site/pages. */
export function toSitePath(file) {
  if (file === 'site/index.md') return 'index.md';
  if (file === 'README.md') return 'overview.md';
  if (ASSET.test(file)) return file;
  if (file.endsWith('.md')) return file.replace(/README\.md$/, 'index.md');
  return `source/${file.replaceAll('.', '-')}.md`;
}

/** Turns the paths of guides in help texts and docstrings into links. */
export function linkGuides(text) {
  return text.replace(
    /(docs\/[\w/-]+\.md)(#[\w-]+)?/g,
    (reference, path, anchor = '') => `[${reference}](/${toSitePath(path)}${anchor})`,
  );
}

/** Shows a source file that a guide links to, or the names in a folder. */
function renderSource(file) {
  const path = join(ROOT, file);
  const text = statSync(path).isDirectory() ? readdirSync(path).join('\n') : readFileSync(path, 'utf8');
  const fence = '`````';
  const language = extname(file).slice(1).replace('mjs', 'js');
  const code = `${fence}${language}\n${text.trimEnd()}\n${fence}`;
  return `---\nsearch: false\naside: false\nnext: false\n---\n\n# ${file}\n\n${code}\n`;
}

/** Resolves a relative link to a path in the repository. Throws if nothing is there. */
function resolveLink(page, link) {
  const target = posix.join(posix.dirname(page), link).replace(/\/$/, '');
  if (!existsSync(join(ROOT, target))) throw new Error(`${page} links to ${link}, which does not exist`);
  return existsSync(join(ROOT, target, 'README.md')) ? `${target}/README.md` : target;
}

/** Copies the front page, all of docs/, and everything that they link to. */
export function copyGuides() {
  const files = new Set([
    'site/index.md',
    ...listFiles(join(ROOT, 'docs'), '.md').map((name) => `docs/${name}`),
  ]);
  const renderGuide = (page) =>
    readFileSync(join(ROOT, page), 'utf8').replace(CODE_OR_LINK, (match, link, anchor = '') => {
      if (link === undefined) return match;
      const target = resolveLink(page, link);
      files.add(target);
      return `](/${toSitePath(target)}${anchor})`;
    });

  // The loop also visits the files that renderGuide adds.
  for (const file of files) {
    if (ASSET.test(file)) cpSync(join(ROOT, file), join(PAGES, 'public', file));
    else writePage(toSitePath(file), file.endsWith('.md') ? renderGuide(file) : renderSource(file));
  }
}
