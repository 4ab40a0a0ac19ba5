import { filter, map, type Observable } from 'rxjs';
import type { Json } from '../../machines/json.ts';
import type { ClientOutcome, JsonEvent } from '../../machines/operations.ts';
import { storedState, storedValue } from '../actors/actor-state.ts';
import { DeterminismCheck } from '../actors/determinism.ts';
import { ACTOR } from '../actors/machine-actors.ts';
import type { RegisterChange, Registers } from '../actors/registers.ts';
import { atAnotherTime, pause } from '../host/clock.ts';
import { KeyIndex } from './key-index.ts';
import type { Change, ListedActor, ServedActors, StoredItem } from './served-node.ts';

const DECLARED_MS = 2500;
const POLL_MS = 20;

/** The actors of the user's machines in the state of a node. */
export class NodeActors implements ServedActors {
  readonly types: readonly string[];
  readonly changes: Observable<Change | null>;
  readonly #registers: Registers;
  readonly #check = new DeterminismCheck(atAnotherTime);
  /** The actors of each type that was listed. */
  readonly #indexes = new Map<string, KeyIndex>();

  /** @param changes all changes of the state; null when a checkpoint has replaced it */
  constructor(types: readonly string[], registers: Registers, changes: Observable<RegisterChange | null>) {
    this.types = types;
    this.#registers = registers;
    this.changes = changes.pipe(
      filter((change) => change === null || change.name.startsWith(ACTOR)),
      map((change) => change && changeOf(change)),
    );
  }

  async faultOf(name: string, id: string, event: JsonEvent): Promise<string | null> {
    // In a new cluster, the other nodes may declare their machines a moment later.
    for (let ms = 0; ms < DECLARED_MS && this.#registers.versions.find(name) === null; ms += POLL_MS)
      await pause(POLL_MS);
    const type = this.#registers.versions.of(name);
    const before = this.#registers.actors.stateOf(`${name}/${id}`);
    return type && this.#check.faultOf(type, id, before, event);
  }

  look(type: string, id: string): ClientOutcome {
    return this.#registers.look({ type: 'look', actor: type, id });
  }

  get(name: string): { readonly index: number } | null {
    const stored = this.#registers.entries().get(ACTOR + name);
    return stored === undefined ? null : { index: stored[0] };
  }

  list(type: string, after: string | null, limit: number, state: string | null): readonly ListedActor[] {
    const prefix = `${ACTOR}${type}/`;
    let index = this.#indexes.get(type);
    if (index === undefined) {
      const idOf = (name: string) => (name.startsWith(prefix) ? name.slice(prefix.length) : null);
      index = new KeyIndex(this.#registers.entries(), idOf);
      this.#indexes.set(type, index);
    }
    const machine = this.#registers.versions.find(type);
    const stateOf = ({ key, value }: StoredItem) =>
      machine?.adopt(key, storedState(value)) ?? storedState(value);
    // Without a version, no actor needs a migration.
    const isWanted = (item: StoredItem) =>
      state === null || isIn(machine?.version ? stateOf(item).value : storedValue(item.value), state);
    return index.page('', after, limit, isWanted).map((item) => {
      const { value, status } = stateOf(item);
      return { id: item.key, value, status, index: item.index };
    });
  }

  /** Follows a change, so that lists are complete; null when a checkpoint has replaced the state. */
  follow(change: RegisterChange | null): void {
    if (change === null) this.#indexes.clear();
    else for (const index of this.#indexes.values()) index.change(change);
  }
}

/** A change as a client sees it: the actor after the event, and what it has emitted. */
function changeOf({ name, index, published }: RegisterChange): Change {
  const { actor, emitted = [] } = published ?? {};
  return { key: name.slice(ACTOR.length), index, value: { index, ...actor, emitted } as unknown as Json };
}

/** Whether a state value is in the state `paid`, or `shipping.packed` for a state within another. */
function isIn(value: Json, state: string): boolean {
  const [first = '', ...rest] = state.split('.');
  if (typeof value !== 'object' || value === null) return rest.length === 0 && value === first;
  const inner = (value as { readonly [name: string]: Json })[first];
  return inner !== undefined && (rest.length === 0 || isIn(inner, rest.join('.')));
}
