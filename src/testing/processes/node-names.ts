import { readFileSync } from 'node:fs';
import { numberOption, UsageError } from '../../host/command-line.ts';
import { SERVICE_NAMES } from '../../trace/format.ts';

/** Maelstrom's options that name the nodes. */
export const NODE_OPTIONS = {
  'node-count': { type: 'string' },
  nodes: { type: 'string' },
  node: { type: 'string', short: 'n', multiple: true },
  'nodes-file': { type: 'string' },
} as const;

type Given = { readonly [option in 'node-count' | 'nodes' | 'nodes-file']?: string | undefined } & {
  readonly node?: readonly string[] | undefined;
};

const MOST_NODES = 99;

/**
 * The names of the nodes, as in Maelstrom: `--node-count` overrides the other options, whose names are joined.
 * @throws UsageError that says which option, its value and what is allowed
 */
export function readNodes({ 'node-count': count, nodes, node = [], 'nodes-file': file }: Given): string[] {
  if (count !== undefined) {
    const size = numberOption('--node-count', count, { min: 1, max: MOST_NODES, whole: true });
    return Array.from({ length: size }, (_, place) => `n${place}`);
  }
  if (nodes !== undefined && /^\d+$/.test(nodes)) {
    throw new UsageError(
      `--nodes is "${nodes}"`,
      `it takes names, such as n1,n2,n3; for a number write --node-count ${nodes}`,
    );
  }
  const list = [...linesOf(file), ...(nodes?.split(',') ?? []), ...node].map((name) => name.trim());
  if (list.length === 0) return ['n1', 'n2', 'n3', 'n4', 'n5'];
  const isBad = (name: string, place: number): boolean =>
    !/^[\w.-]+$/.test(name) ||
    /^c\d+$/.test(name) ||
    SERVICE_NAMES.includes(name) ||
    list.indexOf(name) !== place;
  if (!list.some(isBad) && list.length <= MOST_NODES) return list;
  throw new UsageError(
    list.join() === nodes ? `--nodes is "${nodes}"` : `the nodes are "${list.join()}"`,
    `there can be up to ${MOST_NODES} different names of letters and digits, such as n1,n2,n3; c1, c2, … are clients, and lin-kv is a service`,
  );
}

function linesOf(file: string | undefined): string[] {
  try {
    return file === undefined
      ? []
      : readFileSync(file, 'utf8')
          .trim()
          .split(/\s*\n\s*/);
  } catch {
    throw new UsageError(
      `--nodes-file is "${file}", which cannot be read`,
      'name a file with one node on each line',
    );
  }
}
