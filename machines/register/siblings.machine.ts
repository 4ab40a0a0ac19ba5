import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { VersionVector } from '../clocks/version-vector.ts';
import type { Json } from '../util/json.ts';
import type { Owner } from './owner.ts';
import {
  type Minted,
  merge,
  mergeAtOwner,
  NO_VERSIONS,
  read,
  remove,
  type Version,
  type Versions,
  write,
} from './versions.ts';

/**
 * This register is one key of the conflict store with version vectors. It keeps concurrent writes as siblings, until a
 * client that has seen them overwrites them. Between events it exists only as its stored versions.
 */
export type SiblingsContext = {
  readonly versions: Versions;
  /** The version vector of the write or deletion that the current event has made; null if it has made none. */
  readonly vc: VersionVector | null;
};

/**
 * The events of the register. `context` is the version vector of what the client has seen of the key. `owner` describes
 * this node, which issues the version of a new write (owner.ts).
 */
export type SiblingsEvent =
  | {
      readonly type: 'version.write';
      readonly value: Json;
      readonly context: VersionVector;
      readonly client: string;
      readonly owner: Owner;
    }
  | {
      readonly type: 'version.delete';
      readonly context: VersionVector;
      readonly client: string;
      readonly owner: Owner;
    }
  /** Another node has sent its versions of the key, to be merged with the stored ones. */
  | { readonly type: 'versions.merged'; readonly versions: Versions; readonly owner: Owner }
  | { readonly type: 'versions.read' };

/** The outcome of a write, deletion or read. */
export type SiblingsOutcome =
  | { readonly type: 'versioned'; readonly vc: VersionVector }
  | { readonly type: 'siblings'; readonly values: readonly Version[] };

export type SiblingsEffect =
  /** Respond to the client. Each write, deletion and read causes exactly one response, and a merge none. */
  | { readonly type: 'respond'; readonly outcome: SiblingsOutcome }
  /** The key's versions have changed, and must be replicated to the other nodes. */
  | { readonly type: 'versions.changed'; readonly versions: Versions }
  /**
   * This node has used up an event number for a write, and must raise its floor so that it never reuses it (owner.ts).
   */
  | { readonly type: 'number.spent' };

const { update, effects, guard } = chartActions<SiblingsContext, SiblingsEvent, SiblingsEffect>();

export const siblingsRegisterMachine = setup({
  types: { context: {} as SiblingsContext, events: {} as SiblingsEvent, emitted: {} as SiblingsEffect },
  actions: {
    writeVersion: update(
      'version.write',
      ({ versions }, { value, context, client, owner }): Minted =>
        write(versions, value, context, client, owner),
    ),
    removeVersions: update(
      'version.delete',
      ({ versions }, { context, client, owner }): Minted => remove(versions, context, client, owner),
    ),
    mergeVersions: update('versions.merged', ({ versions }, event) =>
      mergeAtOwner(versions, event.versions, event.owner),
    ),
    announceVersions: effects(({ versions, vc }) => [
      { type: 'versions.changed', versions },
      ...(vc === null ? [] : [{ type: 'number.spent' as const }]),
    ]),
    respondWithVector: effects(({ vc }) => [
      { type: 'respond', outcome: { type: 'versioned', vc: vc ?? [] } },
    ]),
    respondWithSiblings: effects(({ versions }) => [
      { type: 'respond', outcome: { type: 'siblings', values: read(versions) } },
    ]),
  },
  guards: {
    isNews: guard(
      'versions.merged',
      ({ versions }, event) => merge(versions, event.versions, event.owner.lineage) !== versions,
    ),
    hasNone: guard(({ versions }) => read(versions).length === 0),
    hasOne: guard(({ versions }) => read(versions).length === 1),
  },
}).createMachine({
  id: 'siblings-register',
  description: 'One key, which keeps each version until a client that has seen it overwrites it.',
  context: { versions: NO_VERSIONS, vc: null },
  initial: 'absent',
  on: {
    'version.write': {
      target: '.weighing',
      actions: ['writeVersion', 'respondWithVector', 'announceVersions'],
    },
    'version.delete': {
      target: '.weighing',
      actions: ['removeVersions', 'respondWithVector', 'announceVersions'],
    },
    'versions.merged': {
      guard: 'isNews',
      target: '.weighing',
      actions: ['mergeVersions', 'announceVersions'],
    },
    'versions.read': { actions: 'respondWithSiblings' },
  },
  states: {
    absent: { description: 'This node has no version of the key. A read returns no values.' },
    weighing: {
      description: 'A transient state: the number of values determines the next state.',
      always: [
        { guard: 'hasNone', target: 'deleted' },
        { guard: 'hasOne', target: 'settled' },
        { target: 'conflicted' },
      ],
    },
    settled: { description: 'The key has one value.' },
    conflicted: { description: 'The key has several values that were written concurrently.' },
    deleted: {
      description: 'The key has no value. A tombstone remains, which rejects the deleted versions.',
    },
  },
});
