import { clientVectors, pruned } from './client-vectors.ts';
import { dotted } from './dotted.ts';
import { commitWaitStrategy, hybrid, lamport } from './last-writer-wins.ts';
import { serverVectors } from './server-vectors.ts';
import type { Strategy } from './strategy.ts';
import { wall } from './wall.ts';

/** All strategies, in a suitable order for teaching. */
export const STRATEGIES: readonly Strategy[] = [
  wall,
  lamport,
  hybrid,
  clientVectors,
  pruned,
  serverVectors,
  dotted,
  commitWaitStrategy,
];

/** The strategy that a result is about. Its name may be followed by a comma and a remark. */
function strategyOf(name: string): Strategy | undefined {
  return STRATEGIES.find((strategy) => strategy.name === name.split(',')[0]);
}

/** The title of a strategy, with the remark that may follow its name. */
export function titleOf(name: string): string {
  const strategy = strategyOf(name);
  return strategy === undefined ? name : strategy.title + name.slice(strategy.name.length);
}

export function colourOf(name: string): string {
  return strategyOf(name)?.colour ?? '#888888';
}
