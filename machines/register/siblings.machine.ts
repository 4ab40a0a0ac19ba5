import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { VersionVector } from '../clocks/version-vector.ts';
import type { Json } from '../json.ts';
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
 * One key of the conflict store in mode vv. Concurrent writes are kept as siblings, until a client that has seen them
 * writes. It is a virtual actor: between events it is only its versions.
 */
export type SiblingsContext = {
  readonly versions: Versions;
  /** The version vector of the latest write, if this event has made one; null otherwise. */
  readonly vc: VersionVector | null;
};

/** `context` is what the client has seen of the key. `owner` has the actors of this node. */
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
  /** The versions of another node. */
  | { readonly type: 'versions.merged'; readonly versions: Versions; readonly owner: Owner }
  | { readonly type: 'versions.read' };

/** The outcome of a write, deletion or read. */
export type SiblingsOutcome =
  | { readonly type: 'versioned'; readonly vc: VersionVector }
  | { readonly type: 'siblings'; readonly values: readonly Version[] };

export type SiblingsEffect =
  /** Exactly one for a write, deletion or read, none for a merge. */
  | { readonly type: 'respond'; readonly outcome: SiblingsOutcome }
  /** The key's versions have changed, and must be replicated to the other nodes. */
  | { readonly type: 'versions.changed'; readonly versions: Versions }
  /** This node has used the event number above its floor, so the floor must rise (owner.ts). */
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
