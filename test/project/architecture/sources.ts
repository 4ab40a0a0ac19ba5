import { readdirSync, readFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';

/** A source file. */
export type Source = {
  /** The path from the root of the repository, with `/` as the separator. */
  readonly file: string;
  readonly text: string;
  /**
   * The text with spaces instead of comments and the content of strings, so that all positions stay the same.
   */
  readonly code: string;
};

export function sourceOf(file: string, text: string): Source {
  return { file, text, code: blank(text) };
}

/** Every `.ts` and `.tsx` file under the given folders, in a fixed order. */
export function readSources(root: string, folders: readonly string[]): Source[] {
  return folders.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.tsx?$/.test(name))
      .sort()
      .map((name) => join(root, folder, name))
      .map((path) => sourceOf(relative(root, path).split(sep).join('/'), readFileSync(path, 'utf8'))),
  );
}

/** The line number of a position, from 1. */
export function lineAt(text: string, index: number): number {
  let line = 1;
  for (let at = text.indexOf('\n'); at >= 0 && at < index; at = text.indexOf('\n', at + 1)) line += 1;
  return line;
}

/** After one of these, a slash starts a regular expression. After a value, it is a division. */
const BEFORE_REGEX = /(?:^|[(,=:[!&|?{};+\-*%~^<>]|\b(?:return|typeof|case|in|of|void|delete|throw))\s*$/;

/** Replaces comments and the content of strings, templates and regular expressions by spaces. */
function blank(text: string): string {
  const out: string[] = [];
  /** For each open `${`, the number of open braces inside it. */
  const templates: number[] = [];
  let at = 0;

  const keep = (count = 1) => {
    out.push(text.slice(at, at + count));
    at += count;
  };
  const hideTo = (end: number) => {
    out.push(text.slice(at, end).replace(/[^\n]/g, ' '));
    at = end;
  };
  const quoted = (quote: string) => {
    keep();
    let end = at;
    while (end < text.length && text[end] !== quote && text[end] !== '\n') end += text[end] === '\\' ? 2 : 1;
    hideTo(end);
    keep();
  };
  const template = () => {
    let end = at;
    while (end < text.length && text[end] !== '`' && !text.startsWith('${', end)) {
      end += text[end] === '\\' ? 2 : 1;
    }
    hideTo(end);
    if (text[at] === '`') return keep();
    keep(2);
    templates.push(0);
  };
  const regex = () => {
    let end = at + 1;
    for (let inClass = false; end < text.length && (inClass || text[end] !== '/'); end += 1) {
      if (text[end] === '\\') end += 1;
      else if (text[end] === '[') inClass = true;
      else if (text[end] === ']') inClass = false;
    }
    keep();
    hideTo(end);
    keep();
  };
  const brace = (step: 1 | -1) => {
    const open = templates.pop();
    keep();
    if (open === undefined) return;
    if (open + step < 0) template();
    else templates.push(open + step);
  };

  while (at < text.length) {
    const char = text[at];
    if (text.startsWith('//', at)) hideTo(endOf(text, '\n', at, 0));
    else if (text.startsWith('/*', at)) hideTo(endOf(text, '*/', at + 2, 2));
    else if (char === "'" || char === '"') quoted(char);
    else if (char === '`') {
      keep();
      template();
    } else if (char === '{') brace(1);
    else if (char === '}') brace(-1);
    else if (char === '/' && BEFORE_REGEX.test(out.slice(-40).join(''))) regex();
    else keep();
  }
  return out.join('');
}

function endOf(text: string, mark: string, from: number, length: number): number {
  const index = text.indexOf(mark, from);
  return index < 0 ? text.length : index + length;
}
