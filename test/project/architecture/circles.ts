import { posix } from 'node:path';
import { importsOf, type Source } from './sources.ts';
import type { Violation } from './violation.ts';

const RULE = 'No import circles';

/** Existing import circles. Remove a file here when it is no longer part of one. */
export const KNOWN_CIRCLES: readonly string[] = [];

type Graph = ReadonlyMap<string, readonly { readonly file: string; readonly line: number }[]>;

/**
 * Finds files that import each other in a circle. Imports of types count, because a reader needs all files of
 * the circle to understand one.
 *
 * @param known files that may be part of a circle. If one is not, that is a violation, so that the list stays
 * correct
 */
export function circleViolations(sources: readonly Source[], known: readonly string[]): Violation[] {
  const graph = graphOf(sources);
  const violations: Violation[] = [];
  const reported = new Set<string>();
  for (const { file } of sources) {
    const circle = shortestCircle(graph, file);
    if (known.includes(file)) {
      if (circle !== null) continue;
      const text = `${file} is not part of an import circle: remove it from KNOWN_CIRCLES`;
      violations.push({ rule: RULE, file: 'test/project/architecture/circles.ts', line: 1, text });
    } else if (circle !== null && !reported.has(file)) {
      for (const member of circle) reported.add(member);
      const line = graph.get(file)?.find((imported) => imported.file === circle[1])?.line ?? 1;
      const text = `${circle.join(' -> ')}: move the shared code, such as a type, into a file that imports none of them`;
      violations.push({ rule: RULE, file, line, text });
    }
  }
  return violations;
}

function graphOf(sources: readonly Source[]): Graph {
  return new Map(
    sources.map((source) => [
      source.file,
      importsOf(source).flatMap(({ specifier, line }) =>
        specifier?.startsWith('.') ? [{ file: posix.join(posix.dirname(source.file), specifier), line }] : [],
      ),
    ]),
  );
}

/** @returns the files from `start` back to `start`, or null if there is no circle */
function shortestCircle(graph: Graph, start: string): readonly string[] | null {
  const importer = new Map<string, string>();
  const queue = [start];
  for (const file of queue) {
    for (const imported of graph.get(file) ?? []) {
      if (imported.file === start) {
        const circle = [start];
        for (let at = file; at !== start; at = importer.get(at) as string) circle.unshift(at);
        return [start, ...circle];
      }
      if (importer.has(imported.file)) continue;
      importer.set(imported.file, file);
      queue.push(imported.file);
    }
  }
  return null;
}
