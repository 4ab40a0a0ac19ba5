import { describe, expect, it } from 'vitest';
import { check } from '../../../src/tools/model-check/check.ts';
import type { Model, World } from '../../../src/tools/model-check/model.ts';
import { gossipModel } from '../../../src/tools/model-check/models/gossip.ts';
import { raftModel } from '../../../src/tools/model-check/models/raft-searches.ts';
import { sessionModel } from '../../../src/tools/model-check/models/session.ts';
import type { SearchOptions } from '../../../src/tools/model-check/result.ts';
import { SOAK, soakOnly } from '../../support/more.ts';
import { requestsModel } from './models/requests.ts';

// A reduction may leave out steps and messages, but no state of the actors. So each search must see the same states as the search
// without reductions, apart from exchanged names.

const MODELS: readonly (readonly [name: string, model: () => Model])[] = [
  ['an election', () => raftModel({ timeouts: 1 }) as unknown as Model],
  ['two elections of two nodes', () => raftModel({ nodes: 2, timeouts: 2 }) as unknown as Model],
  ['a crash of two nodes', () => raftModel({ nodes: 2, timeouts: 1, crashes: 1 }) as unknown as Model],
  ['a read of two nodes', () => raftModel({ nodes: 2, timeouts: 1, reads: 1 }) as unknown as Model],
  ['requests', () => requestsModel({ nodes: 2, writes: 2, elections: 1 }) as unknown as Model],
  ['a session', () => sessionModel({ nodes: 3, writes: 1, reads: 1, crashes: 1 }) as unknown as Model],
  ['gossip', () => gossipModel({ nodes: 2, writes: 2, rounds: 1 }) as unknown as Model],
];

/** The states of the actors and the shared state that a search sees, as texts that do not depend on exchanged names. */
function statesSeen(model: Model, options: SearchOptions): readonly string[] {
  const seen = new Set<string>();
  const holds = ({ actors, shared }: World<unknown, unknown, unknown>) => {
    const views = Object.fromEntries(model.actors.map((name) => [name, model.view(actors[name])]));
    seen.add(model.symmetries.map((names) => textOf([views, shared], names)).sort()[0]!);
    return true;
  };
  const found = check({ ...model, properties: [{ kind: 'always', name: 'seen', holds }] }, options);
  expect(found.complete).toBe(true);
  return [...seen].sort();
}

/** A value as text, with other names for the actors. The order of fields and of sets does not matter. */
function textOf(value: unknown, names: ReadonlyMap<string, string>): string {
  if (typeof value === 'string') return JSON.stringify(names.get(value) ?? value);
  if (typeof value !== 'object' || value === null) return String(value);
  if (value instanceof Set) return `{${[...value].map((one) => textOf(one, names)).sort()}}`;
  if (Array.isArray(value)) return `[${value.map((one) => textOf(one, names))}]`;
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${names.get(name) ?? name}: ${textOf(field, names)}`).sort()}}`;
}

describe.each(MODELS.filter(([name]) => SOAK || ['an election', 'gossip'].includes(name)))(
  '%s',
  (_name, model) => {
    const all = statesSeen({ ...model(), remainder: undefined, isDead: undefined } as never, {
      symmetry: false,
      partialOrder: false,
    });

    it.each<[string, SearchOptions]>([
      ['with all reductions', {}],
      ...soakOnly<[string, SearchOptions][]>(
        ['without symmetry', { symmetry: false }],
        ['without partial order', { partialOrder: false }],
      ),
    ])('reaches the same states %s', (_which, options) => {
      expect(all.length).toBeGreaterThan(10);
      expect(statesSeen(model(), options)).toEqual(all);
    });
  },
);
