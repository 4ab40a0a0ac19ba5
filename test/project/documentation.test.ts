import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { actorsCommand } from '../../src/server/cli/actors.ts';
import { adminCommand } from '../../src/server/cli/admin.ts';
import { backupCommand, restoreCommand } from '../../src/server/cli/backup.ts';
import { devCommand } from '../../src/server/cli/dev.ts';
import { serveCommand } from '../../src/server/cli/serve.ts';
import { chartsCommand } from '../../src/tools/cli/charts.ts';
import { checkCommand } from '../../src/tools/cli/check.ts';
import { inspectCommand } from '../../src/tools/cli/inspect.ts';
import { inspectDataCommand } from '../../src/tools/cli/inspect-data.ts';
import { labCommand } from '../../src/tools/cli/lab.ts';
import { APP_SCRIPTS, newCommand } from '../../src/tools/cli/new.ts';
import { nodeCommand } from '../../src/tools/cli/node.ts';
import { playCommand } from '../../src/tools/cli/play.ts';
import { simCommand } from '../../src/tools/cli/sim.ts';
import { testCommand } from '../../src/tools/cli/test.ts';
import { verifyCommand } from '../../src/tools/cli/verify.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PAGES = [
  ...readdirSync(ROOT).filter((name) => name.endsWith('.md')),
  ...readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => join('docs', name)),
  'machines/README.md',
  ...['core', 'tools', 'client', 'server', 'main'].map((part) => `src/${part}/README.md`),
  ...readdirSync(join(ROOT, 'examples'))
    .map((name) => `examples/${name}/README.md`)
    .filter((page) => existsSync(join(ROOT, page))),
].sort();

/** A command that works only if the package is installed globally. */
const BARE_COMMAND = /^ *actorum [a-z].*|(?:&&|\|) actorum [a-z].*/gm;

/** The texts between backticks, outside of code blocks. */
function codeIn(text: string): string[] {
  return [...text.replace(/```[\s\S]*?```/g, '').matchAll(/`([^`\n]+)`/g)].map((match) => match[1]!);
}

const COMMANDS: { readonly [name: string]: (args: readonly string[]) => Promise<number> } = {
  actors: actorsCommand,
  admin: adminCommand,
  backup: backupCommand,
  charts: chartsCommand,
  check: checkCommand,
  dev: devCommand,
  inspect: inspectCommand,
  'inspect-data': inspectDataCommand,
  lab: labCommand,
  new: newCommand,
  node: nodeCommand,
  play: playCommand,
  restore: restoreCommand,
  serve: serveCommand,
  sim: simCommand,
  test: testCommand,
  verify: verifyCommand,
};

/** The arguments of every `npx actorum …` on a page, up to a comment, a pipe or another command. */
function callsIn(text: string): string[][] {
  const joined = text.replace(/ \\\n */g, ' ');
  return [...joined.matchAll(/npx actorum ([^\n`#|&<>]+)/g)].map(([, line]) =>
    [...line!.matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted ?? word),
  );
}

/** The anchors that GitHub creates for the headings of a page. A repeated heading gets a number. */
function anchorsOf(text: string): Set<string> {
  const anchors = new Set<string>();
  for (const [, heading] of text.replace(/^```[\s\S]*?^```/gm, '').matchAll(/^#{1,6} +(.+?)(?: +#+)? *$/gm)) {
    const shown = heading!.replace(/!?\[([^\]]*)\]\([^)]*\)/g, '$1');
    const slug = shown
      .toLowerCase()
      .replace(/[^\p{L}\p{M}\p{N}\p{Pc}\- ]/gu, '')
      .replace(/ /g, '-');
    let anchor = slug;
    for (let copy = 1; anchors.has(anchor); copy += 1) anchor = `${slug}-${copy}`;
    anchors.add(anchor);
  }
  return anchors;
}

it('derives anchors from headings as GitHub does', () => {
  const text = [
    '# The `ryw_read` request: two steps, one hop',
    '## A [link](x.md) & more',
    '```sh',
    '# a comment',
    '```',
    '### More',
    '### More',
  ].join('\n');
  expect([...anchorsOf(text)]).toEqual([
    'the-ryw_read-request-two-steps-one-hop',
    'a-link--more',
    'more',
    'more-1',
  ]);
});

it('lists every guide in the table of contents, from which the site builds its sidebar', () => {
  const contents = readFileSync(join(ROOT, 'docs/README.md'), 'utf8');
  const listed = [...contents.matchAll(/^- \[.+?\]\((.+?)\)/gm)].map(([, link]) => `docs/${link}`);
  const guides = PAGES.filter((page) => /^docs\/((actors|reference|design)\/)?[a-z-]+\.md$/.test(page));
  expect(guides.filter((page) => !listed.includes(page))).toEqual([]);
});

it('names a test for each guarantee', () => {
  const [, ...guarantees] = readFileSync(join(ROOT, 'docs/guarantees.md'), 'utf8').split(/^\*\*/m);
  expect(guarantees.length).toBeGreaterThan(0);
  for (const guarantee of guarantees) expect(guarantee).toMatch(/`test\/\S+\.test\.ts`/);
});

afterEach(() => vi.restoreAllMocks());

it.each(Object.keys(COMMANDS))('the help of %s gives commands that work as typed', async (name) => {
  const written = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  await COMMANDS[name]?.(['--help']);
  const help = written.mock.calls.map(([text]) => String(text)).join('');
  expect(help).toContain('npx actorum ');
  expect(help.match(BARE_COMMAND)).toBeNull();
});

/** Tests one rule on all pages. A failure lists each violation with its page. */
function rule(
  title: string,
  findViolations: (text: string, page: string) => string[] | Promise<string[]>,
): void {
  it(title, async () => {
    const violations = [];
    for (const page of PAGES)
      for (const found of await findViolations(readFileSync(join(ROOT, page), 'utf8'), page))
        violations.push(`${page}: ${found}`);
    expect(violations).toEqual([]);
  });
}

describe('every page', () => {
  rule('links only to existing files', (text, page) => {
    const links = [...text.matchAll(/\]\(([^)\s]+)\)/g)].map((match) => match[1]!);
    const local = links.filter((link) => !/^(?:https?:|#|mailto:)/.test(link));
    return local.filter((link) => !existsSync(join(ROOT, dirname(page), link.replace(/#.*$/, ''))));
  });

  rule('links only to existing headings', (text, page) => {
    const links = [...text.matchAll(/\]\(([^)\s#:]*)#([^)\s]+)\)/g)];
    const broken = links.filter(([, file, anchor]) => {
      const target = file === '' ? join(ROOT, page) : join(ROOT, dirname(page), file!);
      if (!target.endsWith('.md') || !existsSync(target)) return false;
      return !anchorsOf(readFileSync(target, 'utf8')).has(anchor!);
    });
    return broken.map(([link]) => link.slice(2, -1));
  });

  rule('names only existing files and folders', (text) => {
    const paths = codeIn(text).filter((code) =>
      /^(?:src|machines|docs|scripts|test|\.ci)\/[\w./-]+$/.test(code),
    );
    return paths.filter((path) => !existsSync(join(ROOT, path)));
  });

  rule('contains only existing commands and options', async (text) => {
    vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    const refused = [];
    for (const [name, ...args] of callsIn(text)) {
      if (['help', 'version', '…'].includes(name!)) continue;
      // With --help, a command parses its options and does nothing else.
      const end = args.includes('--') ? args.indexOf('--') : args.length;
      const code = await COMMANDS[name!]?.([...args.slice(0, end), '--help']).catch(String);
      if (code !== 0) refused.push(`npx actorum ${name} ${args.join(' ')} (${code ?? 'unknown command'})`);
    }
    return refused;
  });

  rule('contains only commands that work without a global installation', (text) => {
    const blocks = [...text.matchAll(/^```\w*\n([\s\S]*?)^```$/gm)].map(([, block]) => block!);
    return blocks.flatMap((block) => block.match(BARE_COMMAND) ?? []);
  });

  rule('names only existing npm scripts', (text) => {
    const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { scripts: object };
    const named = [...text.matchAll(/npm run ([\w:-]+)/g)].map((match) => match[1]!);
    return named.filter((name) => !Object.hasOwn({ ...scripts, ...APP_SCRIPTS }, name));
  });
});

/**
 * The references of a text that lead to no page or heading. A reference is a path from the root of the repository,
 * with an anchor or with a quoted heading before or after it.
 */
function findDeadReferences(text: string): string[] {
  const references = text
    .replace(/\s*\n\s*(?:\*|\/\/|#|--) /g, ' ')
    .matchAll(
      /(?:"([^"\n]+)" (?:in|of) )?(?<![\w/-])((?:docs|examples|machines)\/[\w/-]+\.md|(?:README|CONTRIBUTING|SECURITY|CHANGELOG)\.md)(?:#([\w-]+)|,? \(?(?:under |section )?"([A-Z][^"\n]+)")?/g,
    );
  return [...references].flatMap(([reference, before, page, anchor, after]) => {
    if (!existsSync(join(ROOT, page!))) return reference;
    const heading = before ?? after;
    const [wanted] = heading === undefined ? [anchor] : anchorsOf(`# ${heading}`);
    const anchors = anchorsOf(readFileSync(join(ROOT, page!), 'utf8'));
    return wanted === undefined || anchors.has(wanted) ? [] : reference;
  });
}

it('tells dead references from live ones', () => {
  const dead = [
    'docs/gone.md',
    'docs/architecture.md#gone',
    '"Gone" in CONTRIBUTING.md',
    'docs/architecture.md, "Gone"',
  ];
  const live = ['docs/architecture.md#rules', '"Add a page" in CONTRIBUTING.md', 'other/docs/gone.md'];
  expect(findDeadReferences([...dead, ...live].join('; '))).toEqual(dead);
});

const TRACKED = spawnSync('git', ['ls-files', '-z'], { cwd: ROOT, encoding: 'utf8' });

describe.skipIf(TRACKED.status !== 0)('every tracked file', () => {
  // What a release has stored cannot change.
  const isExempt = (file: string) =>
    /^test\/server\/formats\/(golden|archive)\/|\.png$/.test(file) || import.meta.filename.endsWith(file);
  const findInFiles = (find: (text: string) => string[]) =>
    TRACKED.stdout
      .split('\0')
      .filter((file) => file !== '' && !isExempt(file) && existsSync(join(ROOT, file)))
      .flatMap((file) => find(readFileSync(join(ROOT, file), 'utf8')).map((found) => `${file}: ${found}`));

  it('refers only to existing pages and headings', () => {
    // The targets of Markdown links are relative, and have their own rules above.
    expect(findInFiles((text) => findDeadReferences(text.replace(/\]\([^)\s]+\)/g, ']')))).toEqual([]);
  });

  it('cites no decision by a number', () => {
    expect(findInFiles((text) => text.match(/\bdecisions?[\s*/]+\d{4}\b|\[0\d{3}\]\(/gi) ?? [])).toEqual([]);
  });
});

describe('the code that a page quotes', () => {
  const sources = new Map(
    ['machines', 'src', 'examples', 'scripts', 'bench', 'test']
      .flatMap(listFiles)
      .filter((path) => /\.(tsx?|m?js|sql|py|rb|proto|ya?ml)$/.test(path))
      .map((path) => [path, readFileSync(join(ROOT, path), 'utf8')]),
  );
  const compact = (code: string) => code.replace(/^ *\/\/.*/gm, '').replace(/\s+/g, '');

  /** The code blocks of a page, each with the file that a preceding `<!-- quotes FILE -->` names. */
  function listBlocks(text: string) {
    const blocks = text.matchAll(/(?:<!-- quotes (\S+) -->\s+)?^```(\w*)\n(.*?)^```$/gms);
    return Array.from(blocks, ([, file, language = '', code = '']) => ({ file, language, code }));
  }

  // An ellipsis, a blank line or a comment may stand for omitted code. A diff quotes the lines that it keeps or removes.
  rule('is in the file that it names', (text) =>
    listBlocks(text).flatMap(({ file, language, code }) => {
      if (file === undefined) return [];
      const source = compact(sources.get(file) ?? '');
      const quoted = language === 'diff' ? code.replace(/^\+.*|^-/gm, '') : code;
      const parts = quoted.split(/^ *\/\/.*|…|\n\n/m);
      return parts.filter((part) => !source.includes(compact(part))).map((part) => `${file} lacks ${part}`);
    }),
  );

  const quotable = [...sources].filter(([path]) => /^(machines|src|examples)\//.test(path));
  const compacted = quotable.map(([path, source]) => [path, compact(source)] as const);

  rule('names its file, if it is a copy', (text) =>
    listBlocks(text).flatMap(({ file, language, code }) => {
      if (file !== undefined || !/^([jt]sx?|diff)$/.test(language)) return [];
      const copy = compact(code);
      const [original] = compacted.find(([, source]) => source.includes(copy)) ?? [];
      if (original === undefined && language !== 'diff') return [];
      return [`write <!-- quotes ${original ?? 'FILE'} --> before ${code.split('\n')[0]}`];
    }),
  );

  rule('is in the file that the reader is told to edit', (text) => {
    const edits = [...text.matchAll(/In `([\w./-]+\.tsx?)`, (?:remove|replace) `([^`]+)`/g)];
    const isThere = ([, name, code]: string[]) =>
      quotable.some(([path, source]) => `/${path}`.endsWith(`/${name}`) && source.includes(code!));
    return edits.filter((edit) => !isThere(edit)).map(([instruction]) => instruction);
  });

  /** Names of other programs, and of the reader's own code. */
  const FOREIGN_NAMES = [
    ...['EventSource', 'ETCD_LOCK_REV', 'STATE_ID', 'apiKey', 'paidAt', 'toObject'],
    ...['toExpNeg', 'minE', 'maxE', 'specifiedLocale', 'localOffset'],
  ];
  const configs = ['package.json', 'vitest.config.ts'].map((name) => readFileSync(join(ROOT, name), 'utf8'));
  const others = [...sources].flatMap(([path, source]) =>
    import.meta.filename.endsWith(path) ? [] : source,
  );
  const names = new Set([
    ...FOREIGN_NAMES,
    ...[...others, ...configs].flatMap((source) => source.match(/\w+/g) ?? []),
  ]);

  rule('has only identifiers that exist in the sources, or in the examples of the page', (text) => {
    const own = new Set(listBlocks(text).flatMap(({ code }) => code.match(/\w+/g) ?? []));
    const identifiers = codeIn(text).flatMap(
      (code) => code.match(/\b(?:[A-Z]?[a-z]+[A-Z]\w*|[A-Z]+_[A-Z_]+)\b/g) ?? [],
    );
    return identifiers.filter((name) => !names.has(name) && !own.has(name));
  });
});

/** The files in a folder of the repository, at any depth, without installed packages. */
function listFiles(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name === 'node_modules') return [];
    return entry.isDirectory() ? listFiles(`${folder}/${entry.name}`) : [`${folder}/${entry.name}`];
  });
}
