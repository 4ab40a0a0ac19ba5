/** Turns the output of `actorum COMMAND --help` into one page per command. */
import { linkGuides, writePage } from './pages.mjs';

/** A term and its description, which may continue on further indented lines. */
const ENTRY = /^ {2}(\S.*?) {2,}(\S.*(?:\n {4,}.*)*)/gm;

/** Quoted commands, options and URLs, or else a character that Markdown would interpret. */
const CODE_OR_SYMBOL = /"((?:npx )?actorum\s[^"]*)"|((?<![\w-])--[a-z][\w-]*|\w+:\/\/[^\s;,)]+)|[<|*_{[]/g;

function renderText(text) {
  return linkGuides(
    text
      .replace(CODE_OR_SYMBOL, (symbol, command, word) =>
        (command ?? word) ? `\`${command ?? word}\`` : `\\${symbol}`,
      )
      // A line that explains one value, such as "vv: …" or ":leader, …", stays on its own line.
      .replace(/\n +(?=(?:[\w-]+, )*[\w-]*:)/g, '<br>')
      .replace(/\s+/g, ' '),
  );
}

const renderCode = (text) => `\`\`\`text\n${text.replace(/^ {2}/gm, '')}\n\`\`\``;

/** Renders one block of help: the usage line, a paragraph, examples, or a list under a heading. */
function renderBlock(block, renderTerm) {
  if (/^(Usage: | )/.test(block)) return renderCode(block.replace('Usage: ', 'npx '));
  const [title, ...lines] = block.split('\n');
  if (!lines[0]?.startsWith('  ')) return renderText(block);

  // The search index cuts a heading off at its first link, so a link to a guide goes below the heading.
  const [, name, guide] = title.match(/^(.*?)(?: \((docs\/\S+)\))?:?$/);
  const heading = `## ${renderText(name)}${guide ? `\n\nSee ${renderText(guide)}.` : ''}`;
  const body = lines.join('\n');
  const isList = !body.startsWith('  npx ') && body.replace(ENTRY, '').trim() === '';
  if (!isList) return `${heading}\n\n${renderCode(body)}`;
  const rows = [...body.matchAll(ENTRY)].map(
    ([, term, text]) => `| ${renderTerm(term.replaceAll('|', '\\|'))} | ${renderText(text)} |`,
  );
  return [heading, '', '| name | description |', '| --- | --- |', ...rows].join('\n');
}

function renderHelp(title, help, renderTerm) {
  const blocks = help
    .trim()
    .split(/\n{2,}/)
    .map((block) => renderBlock(block, renderTerm));
  return `---\npageClass: cli\n---\n\n# ${title}\n\n${blocks.join('\n\n')}\n`;
}

/** @param runActorum runs the executable with the given arguments, and returns its output */
export function writeCliReference(runActorum) {
  const overview = runActorum('--help');
  const commands = [...overview.matchAll(ENTRY)]
    .map(([, term]) => term)
    .filter((term) => /^\w[\w-]*$/.test(term));
  const quote = (term) => `\`${term}\``;
  const link = (term) => (commands.includes(term) ? `[${quote(term)}](${term}.md)` : quote(term));
  writePage('cli/index.md', renderHelp('CLI reference', overview, link));
  for (const name of commands) {
    const brief = runActorum(name, '--help');
    const help = brief.includes('--help-all') ? runActorum(name, '--help-all') : brief;
    writePage(`cli/${name}.md`, renderHelp(`actorum ${name}`, help, quote));
  }
}
