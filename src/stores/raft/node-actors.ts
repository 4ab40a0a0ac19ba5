import { filter, map, merge, type Observable } from 'rxjs';
import { type ActorChange, type ActorRow, summaryOf } from '../../../machines/durable/changes.ts';
import type { Outcome } from '../../../machines/operations.ts';
import {
  type ActorCount,
  type ActorFilter,
  describeSummary,
  type FoundActor,
  matchesFilter,
} from '../../actors/actor-service.ts';
import type { ActorTypes } from '../../actors/actor-types.ts';
import { answerText, DELETED_VIEW, nameOf } from '../../actors/record.ts';
import type { StoredActor } from '../../protocol/stored-actors.ts';
import type { ActorGroup, ActorTables } from '../../replica/raft/actor-tables.ts';
import type { Change, RecordedChange } from './change-history.ts';
import type { RaftActors } from './raft-actors.ts';

/** Reads the committed actors from a node's local state. It never runs user code. */
export class NodeActors {
  readonly types: ActorTypes;
  /** Like `ServedNode.changes`, for actor steps. `key` is `type/id`, and `text` is the JSON answer to the step. */
  readonly changes: Observable<Change | null>;
  readonly #tables: ActorTables;
  readonly #durable: RaftActors;

  /** @param snapshots emits when a snapshot of the leader has replaced the state */
  constructor(types: ActorTypes, tables: ActorTables, durable: RaftActors, snapshots: Observable<null>) {
    this.types = types;
    this.#tables = tables;
    this.#durable = durable;
    const steps = durable.commits.pipe(
      filter(({ change: { row, emitted } }) => row === null || emitted !== undefined),
      map(({ change, index }) => formatChange(change, index)),
    );
    this.changes = merge(steps, snapshots);
  }

  /** The pending invocations and outbox messages; null unless this node runs the actors. */
  get backlog(): RaftActors['backlog'] {
    return this.#durable.backlog;
  }

  /** Reads an actor locally. Returns null if it needs a migration, which only the leader may run. */
  readActor(type: string, id: string): Outcome | null {
    return this.#durable.readActor({ type: 'look', actor: type, id });
  }

  /** The history of an actor after an index; null if the actor does not exist. */
  history(type: string, id: string, after: number): ReturnType<ActorTables['history']> | null {
    const name = nameOf(type, id);
    return this.#tables.get(name) === null ? null : this.#tables.history(name, after);
  }

  /** @see ChangeSource.past */
  past(key: string, after: number): Iterable<RecordedChange> | null {
    const history = this.#tables.history(key, after);
    function* changes() {
      for (const { index, step } of history.steps())
        yield { index, key, value: answerText(index, step.view, 'emitted', step.emitted) };
    }
    return history.isComplete ? changes() : null;
  }

  /**
   * Lists the actors of a type in UTF-8 order of their ids, or oldest first with `beforeMs`. Rows are read lazily.
   * @param after the `position` of the last actor of the previous page
   */
  *list(
    type: string,
    filter: ActorFilter,
    after: string | null,
    limit: number,
  ): Iterable<FoundActor & { readonly row: ActorRow }> {
    const { state, status, version, beforeMs } = filter;
    const groups = () => this.#groups(type, filter);
    const found =
      beforeMs === undefined
        ? this.#tables
            .ids(nameOf(type, ''), (state ?? status ?? version) === undefined ? null : groups(), after, limit)
            .map((id) => ({ id, position: id }))
        : this.#tables.oldest(groups(), after, limit).filter(({ sinceMs }) => sinceMs <= beforeMs);
    for (const { id, position } of found) {
      const { row, index, sinceMs } = this.#tables.get(nameOf(type, id)) as StoredActor;
      yield { actor: { id, ...describeSummary(summaryOf(row), sinceMs), index }, row, position };
    }
  }

  /** Counts actors by state value, status and version. The cost depends on the number of groups, not of actors. */
  counts(type: string, filter: Omit<ActorFilter, 'beforeMs'> = {}): readonly ActorCount[] {
    return this.#groups(type, filter).map((group) => this.#describeGroup(group, group.count));
  }

  /**
   * Like `counts`, but only for actors whose state value dates from `beforeMs` or earlier. It scans all of those.
   * @param rest yields to the event loop between two pages
   */
  async countOlder(
    type: string,
    filter: ActorFilter & { readonly beforeMs: number },
    rest: () => Promise<void>,
  ): Promise<readonly ActorCount[]> {
    const counts: ActorCount[] = [];
    for (const group of this.#groups(type, filter)) {
      let count = 0;
      for (let after: string | null | undefined = null; after !== undefined; await rest()) {
        const page: readonly { readonly position: string }[] = this.#tables
          .oldest([group], after, COUNT_PAGE_SIZE)
          .filter(({ sinceMs }) => sinceMs <= filter.beforeMs);
        count += page.length;
        after = page[COUNT_PAGE_SIZE - 1]?.position;
      }
      if (count > 0) counts.push(this.#describeGroup(group, count));
    }
    return counts;
  }

  #describeGroup(group: ActorGroup, count: number): ActorCount {
    return { ...describeSummary(group, this.#tables.oldest([group], null, 1)[0]?.sinceMs ?? 0), count };
  }

  #groups(type: string, filter: ActorFilter): readonly ActorGroup[] {
    return this.#tables.groups(nameOf(type, '')).filter((group) => matchesFilter(filter, group));
  }
}

/** The page size of the scan in `countOlder`. */
const COUNT_PAGE_SIZE = 2000;

/** Formats a change for clients: the actor after the step, and the events that it emitted. */
function formatChange({ name, row, emitted = '[]' }: ActorChange, index: number): Change {
  const text = answerText(index, row?.view ?? DELETED_VIEW, 'emitted', emitted);
  return { key: name, index, value: null, text };
}
