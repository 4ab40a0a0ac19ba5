import type { Rule } from './reasons.ts';

/** The texts of source files, by their paths. */
export type Sources = { readonly [file: string]: string };

/** Lines of a source file. Numbers begin at 1, and `last` is included. */
export type Passage = { readonly file: string; readonly first: number; readonly last: number };

/** Finds a transition in the source of the raft chart. It relies on the formatter's indentation. */
export function findTransitionSource({ state, event, guard }: Rule, sources: Sources): Passage {
  const path = state.split('.').slice(1);
  const file = 'machines/raft/raft.machine.ts';
  const lines = (sources[file] ?? '').split('\n');
  const keys = path.flatMap((name) => ['states', name]);
  keys.push(...(event === 'always' ? [event] : ['on', `'${event}'`]));
  let at = 0;
  for (const [depth, key] of keys.entries()) {
    at = lines.findIndex((line, index) => index > at && line.startsWith(`${'  '.repeat(depth + 1)}${key}:`));
  }
  if (lines[at]?.endsWith('[')) {
    // The transition without a guard is the last of its list.
    const listEnd = findBlockEnd(lines, at);
    const hasGuard = () =>
      lines.slice(at, findBlockEnd(lines, at) + 1).some((line) => line.includes(`'${guard}'`));
    at += 1;
    while (!hasGuard() && findBlockEnd(lines, at) + 1 < listEnd) at = findBlockEnd(lines, at) + 1;
  }
  return { file, first: at + 1, last: findBlockEnd(lines, at) + 1 };
}

/** Finds the function behind a guard of the raft chart, with its comment. */
export function findGuardSource(guard: string, sources: Sources): Passage {
  const list = 'machines/raft/raft.actions.ts';
  const listed = (sources[list] ?? '').split('\n');
  const entry = listed.findIndex((line) => line.startsWith(`  ${guard}: guard(`));
  const name = /\w\.(\w+)\),$/.exec(listed[entry] ?? '')?.[1];
  const start = `export function ${name}(`;
  const file = Object.keys(sources).find((one) => sources[one]?.includes(start)) ?? list;
  const lines = (sources[file] ?? '').split('\n');
  const at = file === list ? entry : lines.findIndex((line) => line.startsWith(start));
  const code = lines.findLastIndex((line, index) => index < at && !/^ *\/?\*/.test(line));
  return {
    file,
    first: code + 2,
    last: (file === list ? findBlockEnd(lines, at) : lines.indexOf('}', at)) + 1,
  };
}

/** The index of the line that closes the block that this line opens. */
function findBlockEnd(lines: readonly string[], at: number): number {
  const depthOf = (line = '') => line.search(/\S/);
  const next = lines.findIndex((line, index) => index > at && depthOf(line) <= depthOf(lines[at]));
  return next === at + 1 ? at : next;
}
