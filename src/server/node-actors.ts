import { filter, map, type Observable } from 'rxjs';
import type { ActorRow } from '../../machines/durable/changes.ts';
import type { Outcome } from '../../machines/operations.ts';
import type { ActorTypes } from '../actors/actor-types.ts';
import { isActiveIn } from '../actors/migration.ts';
import type { RaftActors } from '../actors/raft-actors.ts';
import { answerText, DELETED_VIEW, headOf, nameOf } from '../actors/record.ts';
import { ACTOR, type RegisterChange, type ReplicatedState } from '../replica/raft/state-machine.ts';
import { KeyIndex } from './key-index.ts';
import type { Change, ListedActor, ServedActors, StoredItem } from './served-node.ts';

/** The committed actors in the state of a node. Nothing here runs the user's code. */
export class NodeActors implements ServedActors {
  readonly types: ActorTypes;
  readonly changes: Observable<Change | null>;
  readonly #registers: ReplicatedState;
  readonly #durable: RaftActors;
  /** The actors of each type that was listed. */
  readonly #indexes = new Map<string, KeyIndex>();

  /** @param changes all changes of the state; null when a checkpoint has replaced it */
  constructor(
    types: ActorTypes,
    registers: ReplicatedState,
    durable: RaftActors,
    changes: Observable<RegisterChange | null>,
  ) {
    this.types = types;
    this.#registers = registers;
    this.#durable = durable;
    this.changes = changes.pipe(
      filter((change) => change === null || isStep(change)),
      map((change) => change && changeOf(change)),
    );
  }

  readActor(type: string, id: string): Outcome | null {
    return this.#durable.readActor({ type: 'look', actor: type, id });
  }

  get(name: string): { readonly index: number } | null {
    const stored = this.#registers.entries().get(ACTOR + name);
    return stored === undefined ? null : { index: stored[0] };
  }

  list(
    type: string,
    after: string | null,
    limit: number,
    { state, status }: Parameters<ServedActors['list']>[3],
  ): readonly ListedActor[] {
    const prefix = ACTOR + nameOf(type, '');
    let index = this.#indexes.get(type);
    if (index === undefined) {
      const idOf = (name: string) => (name.startsWith(prefix) ? name.slice(prefix.length) : null);
      index = new KeyIndex(this.#registers.entries(), idOf);
      this.#indexes.set(type, index);
    }
    const head = ({ value }: StoredItem) => headOf((value as ActorRow)[0]);
    const path = state?.split('.');
    return index
      .page(
        '',
        after,
        limit,
        (item) =>
          (path === undefined || isActiveIn(head(item).value, path)) &&
          (status === undefined || head(item).status === status),
      )
      .map((item) => ({ id: item.key, ...head(item), index: item.index }));
  }

  /** Follows a change, so that lists are complete; null when a checkpoint has replaced the state. */
  follow(change: RegisterChange | null): void {
    if (change === null) this.#indexes.clear();
    else for (const index of this.#indexes.values()) index.change(change);
  }
}

function isStep({ name, stored, emitted }: RegisterChange): boolean {
  return emitted !== undefined || (stored === undefined && name.startsWith(ACTOR));
}

/** A change as a client sees it: the actor after the step, and what it has emitted. */
function changeOf({ name, index, stored, emitted = '[]' }: RegisterChange): Change {
  const view = (stored?.[1] as ActorRow | undefined)?.[0] ?? DELETED_VIEW;
  return {
    key: name.slice(ACTOR.length),
    index,
    value: null,
    text: answerText(index, view, 'emitted', emitted),
  };
}
