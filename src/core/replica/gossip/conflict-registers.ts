import type { Subject } from 'rxjs';
import type { EventFromLogic, SnapshotFrom } from 'xstate';
import type { VectorEntry, VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Item } from '../../../../machines/conflict-store/items.ts';
import {
  type LwwEffect,
  type LwwOutcome,
  lwwRegisterMachine,
} from '../../../../machines/register/lww.machine.ts';
import type { LwwEntry } from '../../../../machines/register/lww-entry.ts';
import { isAlone, type Owner, ownActor, raisedFloor } from '../../../../machines/register/owner.ts';
import {
  type SiblingsEffect,
  siblingsRegisterMachine,
} from '../../../../machines/register/siblings.machine.ts';
import { NO_VERSIONS, read, type Version, type Versions } from '../../../../machines/register/versions.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { type ActorStep, emit, listen, VirtualActors } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { Gossip } from './gossip.ts';

type LwwMachine = typeof lwwRegisterMachine;
type SiblingsMachine = typeof siblingsRegisterMachine;
/** All registers that run the statechart `M`. A register is addressed by `name`, which is its key as canonical JSON. */
type Registers<M extends LwwMachine | SiblingsMachine> = VirtualActors<
  M,
  { readonly name: string; readonly event: EventFromLogic<M> }
>;

const lwwStepper = createStepper(lwwRegisterMachine);
const siblingsStepper = createStepper(siblingsRegisterMachine);

const noEntry = lwwStepper.start(undefined).snapshot;
const [liveEntry, deletedEntry] = (['live', 'deleted'] as const).map((value) =>
  lwwStepper.machine.resolveState({ value, context: noEntry.context }),
) as [SnapshotFrom<LwwMachine>, SnapshotFrom<LwwMachine>];
const noVersions = siblingsStepper.start(undefined).snapshot;
const [deletedVersions, settledVersions, conflictedVersions] = (
  ['deleted', 'settled', 'conflicted'] as const
).map((value) => siblingsStepper.machine.resolveState({ value, context: noVersions.context })) as [
  SnapshotFrom<SiblingsMachine>,
  SnapshotFrom<SiblingsMachine>,
  SnapshotFrom<SiblingsMachine>,
];

/**
 * The registers of the conflict store. Each key has two independent registers: a last-writer-wins one, and one that
 * uses version vectors. A register's statechart is rebuilt from its stored value for each operation.
 */
export class ConflictRegisters {
  readonly lww: Registers<LwwMachine>;
  readonly siblings: Registers<SiblingsMachine>;
  readonly #gossip: Gossip;
  readonly #persistFloor: (floor: number) => void;
  /** The effects that the latest event produced, one list for each kind of register. */
  #lwwEffects: LwwEffect[] = [];
  #siblingsEffects: SiblingsEffect[] = [];
  #identity: Omit<Owner, 'lineage'>;
  /** The state of the random generator that picks how far the version counter advances after each write. */
  #randomState: number;

  /**
   * @param gossip stores each key's value, under the key's canonical JSON
   * @param persistFloor persists the highest version counter used so far; new writes must use higher ones (owner.ts)
   * @param seed seeds the random gaps between version counters
   */
  constructor(
    gossip: Gossip,
    owner: Omit<Owner, 'lineage'>,
    persistFloor: (floor: number) => void,
    seed: number,
    steps: Subject<ActorStep>,
  ) {
    this.#gossip = gossip;
    this.#persistFloor = persistFloor;
    this.#identity = owner;
    this.#randomState = seed;
    this.lww = new VirtualActors(
      lwwStepper,
      { name: ({ name }) => `lww ${name}`, load: ({ name }) => this.#loadEntrySnapshot(name) },
      steps,
    );
    this.siblings = new VirtualActors(
      siblingsStepper,
      {
        name: ({ name }) => `siblings ${name}`,
        load: ({ name, event }) => this.#loadVersionsSnapshot(name, event),
      },
      steps,
    );
    listen(this.lww.outlet, ({ cause, effect }) => this.#handleLwwEffect(cause.name, effect));
    listen(this.siblings.outlet, ({ cause, effect }) => this.#handleSiblingsEffect(cause.name, effect));
  }

  get #owner(): Owner {
    return { ...this.#identity, lineage: this.#gossip.metadata.value.lineage };
  }

  /**
   * Returns a new event (a unique pair of writer and counter) that identifies a last-writer-wins write. It uses the
   * same counter as the writes with version vectors, so that one node clock covers both.
   */
  issueEvent(): VectorEntry {
    const event = [ownActor(this.#owner, 1), this.#identity.floor + 1] as const;
    this.#advanceCounter();
    return event;
  }

  /** Applies a client's write or deletion to a last-writer-wins register. */
  put(name: string, entry: LwwEntry): LwwOutcome {
    return extractOutcome(this.#stepEntry(name, { type: 'entry.put', entry }));
  }

  readEntry(name: string): LwwOutcome {
    return extractOutcome(this.#stepEntry(name, { type: 'entry.read' }));
  }

  /** Merges a last-writer-wins entry received from a peer. Returns true if the register changed. */
  mergeEntry(name: string, entry: LwwEntry): boolean {
    return this.#stepEntry(name, { type: 'entry.merged', entry }).length > 0;
  }

  /**
   * Applies a client's write to a register with version vectors.
   * @returns the version vector of the write
   */
  write(name: string, value: Json, context: VersionVector, client: string): VersionVector {
    return this.#writeVersion(name, { type: 'version.write', value, context, client, owner: this.#owner });
  }

  /**
   * Applies a client's deletion to a register with version vectors.
   * @returns the version vector of the deletion
   */
  remove(name: string, context: VersionVector, client: string): VersionVector {
    return this.#writeVersion(name, { type: 'version.delete', context, client, owner: this.#owner });
  }

  readVersions(name: string): readonly Version[] {
    const outcome = extractOutcome(this.#stepVersions(name, { type: 'versions.read' }));
    invariant(outcome.type === 'siblings', 'a read returns values', () => outcome);
    return outcome.values;
  }

  /** Merges versions received from a peer into a version-vector register. Returns true if the register changed. */
  mergeVersions(name: string, versions: Versions): boolean {
    return this.#stepVersions(name, { type: 'versions.merged', versions, owner: this.#owner }).length > 0;
  }

  /**
   * Called when a tombstone is garbage-collected. In a single-node cluster, each key counts its own versions, and that
   * count is lost with the tombstone. So this raises the lower bound for new counters, to keep them from being reused.
   */
  onTombstoneRemoved(item: Item): void {
    if (item.kind !== 'vv' || !isAlone(this.#owner)) return;
    this.#raiseFloor(
      item.versions.reduce((highest, { count }) => Math.max(highest, count), this.#identity.floor),
    );
  }

  #writeVersion(name: string, event: EventFromLogic<SiblingsMachine>): VersionVector {
    const outcome = extractOutcome(this.#stepVersions(name, event));
    invariant(outcome.type === 'versioned', 'a write returns its vector', () => outcome);
    return outcome.vc;
  }

  /** Sends an event to a last-writer-wins register, and returns its effects. */
  #stepEntry(name: string, event: EventFromLogic<LwwMachine>): readonly LwwEffect[] {
    this.#lwwEffects = [];
    emit(this.lww.inbox, { name, event });
    return this.#lwwEffects;
  }

  /** Sends an event to a register with version vectors, and returns its effects. */
  #stepVersions(name: string, event: EventFromLogic<SiblingsMachine>): readonly SiblingsEffect[] {
    this.#siblingsEffects = [];
    emit(this.siblings.inbox, { name, event });
    return this.#siblingsEffects;
  }

  #handleLwwEffect(name: string, effect: LwwEffect): void {
    this.#lwwEffects.push(effect);
    if (effect.type === 'entry.changed') this.#gossip.storeItem({ kind: 'lww', name, entry: effect.entry });
  }

  #handleSiblingsEffect(name: string, effect: SiblingsEffect): void {
    this.#siblingsEffects.push(effect);
    if (effect.type === 'versions.changed')
      this.#gossip.storeItem({ kind: 'vv', name, versions: effect.versions });
    else if (effect.type === 'number.spent') this.#advanceCounter();
  }

  /**
   * Called after a write has used a version counter. Raises the node-wide lower bound for new counters, so that the
   * next write gets a higher one. Does nothing in a single-node cluster, where each key counts its own versions.
   */
  #advanceCounter(): void {
    if (isAlone(this.#owner)) return;
    const { floor, random } = raisedFloor(this.#identity.floor, this.#randomState);
    this.#raiseFloor(floor);
    this.#randomState = random;
  }

  #raiseFloor(floor: number): void {
    if (floor === this.#identity.floor) return;
    this.#identity = { ...this.#identity, floor };
    this.#persistFloor(floor);
  }

  #loadEntrySnapshot(name: string): SnapshotFrom<LwwMachine> {
    const entry = this.#gossip.items.entry(name);
    if (entry === null) return noEntry;
    return lwwStepper.at(entry.deleted ? deletedEntry : liveEntry, { entry });
  }

  #loadVersionsSnapshot(
    name: string,
    { type }: EventFromLogic<SiblingsMachine>,
  ): SnapshotFrom<SiblingsMachine> {
    // Only a read starts from `currentVersions`, which omits the versions that newly learnt lineage makes obsolete.
    // Other events start from the stored versions, so that a merge detects that difference and stores it.
    const versions =
      type === 'versions.read' ? this.#gossip.currentVersions(name) : this.#gossip.items.versions(name);
    if (versions === NO_VERSIONS) return noVersions;
    const liveCount = read(versions).length;
    const state = liveCount === 0 ? deletedVersions : liveCount === 1 ? settledVersions : conflictedVersions;
    return siblingsStepper.at(state, { versions, vc: null });
  }
}

type Effect = LwwEffect | SiblingsEffect;
type RespondEffect<E extends Effect> = Extract<E, { type: 'respond' }>;

function extractOutcome<E extends Effect>(effects: readonly E[]): RespondEffect<E>['outcome'] {
  const [response, ...otherResponses] = effects.filter(
    (effect): effect is RespondEffect<E> => effect.type === 'respond',
  );
  invariant(
    response !== undefined && otherResponses.length === 0,
    'a register responds to every request once',
    () => effects,
  );
  return response.outcome;
}
