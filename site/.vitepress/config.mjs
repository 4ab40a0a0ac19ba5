import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { slug } from 'github-slugger';
import { defineConfig } from 'vitepress';
import { PAGES, toSitePath } from '../pages.mjs';

const readPage = (path) => readFileSync(join(PAGES, path), 'utf8');

/** A sidebar item. An index page gets the pages of its folder as children, in the order of its links. */
function createItem(text, link) {
  if (!link.endsWith('/index.md')) return { text, link };
  const folder = posix.dirname(link);
  const linked = [...readPage(link).matchAll(/\]\(([^)#:]+\.md)\)/g)].map(([, path]) =>
    posix.resolve(folder, path),
  );
  const items = [...new Set(linked)]
    .filter((path) => path.startsWith(`${folder}/`))
    .map((path) => ({ text: /^# (.*)/m.exec(readPage(path))[1].replaceAll('`', ''), link: path }));
  return { text, link, items, collapsed: true };
}

/** The sidebar follows docs/README.md, so that the repository and the site share one table of contents. */
function createSidebar() {
  const [, ...sections] = readPage(toSitePath('docs/README.md')).split(/^## /m);
  const groups = sections.map((section, index) => ({
    text: section.split('\n')[0],
    // All paths then fit on one screen. VitePress opens the group of the current page.
    collapsed: index > 0,
    items: [...section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm)].map(([, text, link]) => createItem(text, link)),
  }));
  const reference = groups.find(({ text }) => text === 'Reference');
  const generated = [createItem('CLI', '/cli/index.md'), createItem('TypeScript API', '/api/index.md')];
  reference.items.unshift(...generated);
  // In the full sidebar, the commands and modules would be far below the fold.
  return { '/cli/': generated, '/api/': generated, '/': groups };
}

/** Gives each table cell the title of its column, which narrow screens show when they stack the cells of a row. */
function labelCells({ tokens }) {
  let titles = [];
  let column = 0;
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'table_open') titles = [];
    if (token.type === 'th_open') titles.push(tokens[index + 1].content);
    if (token.type === 'tr_open') column = 0;
    if (token.type === 'td_open') token.attrSet('data-label', titles[column++]);
  }
}

export default defineConfig({
  title: 'Actorum',
  description: 'A replicated key-value store and actor runtime whose protocols are XState statecharts.',
  srcDir: 'pages',
  outDir: 'dist',
  metaChunk: true,
  // links.mjs checks the built site instead, including anchors.
  ignoreDeadLinks: true,
  markdown: {
    // The same anchors as on GitHub, where the pages are also read.
    anchor: { slugify: (heading) => slug(heading) },
    config: (markdown) => markdown.core.ruler.push('label-cells', labelCells),
  },
  transformPageData({ relativePath, frontmatter }) {
    if (relativePath.startsWith('docs/charts/'))
      Object.assign(frontmatter, { pageClass: 'chart', sidebar: false, aside: false, outline: false });
  },
  // The search index is one large chunk, which is loaded on demand.
  vite: { build: { chunkSizeWarningLimit: 3000 } },
  themeConfig: {
    nav: [
      { text: 'Guides', link: '/docs/', activeMatch: '^/docs/(?!charts/|reference/)' },
      { text: 'Reference', link: '/docs/#reference', activeMatch: '^/docs/reference/' },
      { text: 'Charts', link: '/docs/charts/', activeMatch: '^/docs/charts/' },
      { text: 'CLI', link: '/cli/', activeMatch: '^/cli/' },
      { text: 'API', link: '/api/', activeMatch: '^/api/' },
      { text: 'Playground', link: '/docs/play/index.html', target: '_self' },
    ],
    sidebar: createSidebar(),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          // Hyphenated words are also indexed whole, so that a search for an option finds that option.
          options: {
            tokenize: (text) => [
              ...(text.match(/[\p{L}\d]+/gu) ?? []),
              ...(text.match(/\w+(?:-\w+)+/g) ?? []),
            ],
          },
          searchOptions: {
            combineWith: 'AND',
            // Every term must match, so drop the filler words of a question. VitePress serializes these functions,
            // which therefore cannot use outer variables.
            processTerm: (term) =>
              /^(a|an|the|i|my|how|what|do|does|is|to)$/i.test(term) ? null : term.toLowerCase(),
            // In a short word, one changed letter makes another word: "lock" would find "clock".
            fuzzy: (term) => (term.length > 5 ? 0.2 : false),
            // Guides rank above generated pages, the architecture and the changelog.
            boostDocument: (id) => (/\/(api\/|charts\/|architecture|CHANGELOG)/.test(id) ? 0.3 : 1),
          },
        },
      },
    },
  },
});
