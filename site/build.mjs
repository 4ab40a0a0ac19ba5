/** Builds the documentation site into site/dist. The Markdown that VitePress reads is collected in site/pages. */
import { execFileSync } from 'node:child_process';
import { cpSync, rmSync } from 'node:fs';
import { Application, PageEvent } from 'typedoc';
import { build } from 'vitepress';
import { writeCliReference } from './cli-reference.mjs';
import { findBrokenLinks } from './links.mjs';
import { copyGuides, linkGuides, PAGES, ROOT } from './pages.mjs';

const runNode = (...args) => execFileSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' });
const runActorum = (...args) => runNode('dist/actorum.js', ...args);

async function writeApiReference() {
  const typedoc = await Application.bootstrapWithPlugins();
  typedoc.renderer.on(PageEvent.END, (page) => {
    page.contents = linkGuides(page.contents);
  });
  const project = await typedoc.convert();
  if (project === undefined) throw new Error('TypeDoc could not read the sources');
  typedoc.validate(project);
  await typedoc.generateOutputs(project);
  if (typedoc.logger.hasErrors() || typedoc.logger.hasWarnings())
    throw new Error('TypeDoc reported the problems above; see "Add a page" in CONTRIBUTING.md');
}

rmSync(PAGES, { recursive: true, force: true });
copyGuides();
runNode('scripts/build.mjs', '--no-types');
cpSync(`${ROOT}/dist/play/index.html`, `${PAGES}/public/docs/play/index.html`);
writeCliReference(runActorum);
await writeApiReference();
await build();

const broken = findBrokenLinks('dist');
if (broken.length > 0) throw new Error(`the site has broken links:\n${broken.join('\n')}`);
process.stdout.write('The site is in site/dist. To view it, run: npm --prefix site run preview\n');
