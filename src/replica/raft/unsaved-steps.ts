import type { BackupRecord } from '../../protocol/backup.ts';
import { isDeferred, skipUnsavedSteps } from '../../protocol/stored-actors.ts';
import { listSteps } from './actor-tables.ts';
import type { FrozenItems } from './state-items.ts';

type UnsavedStep = { readonly number: number; readonly index: number; readonly before: number };

/** `find` yields after it has read this many steps, or steps with this many characters. */
const PAUSE = { steps: 2000, characters: 1024 * 1024 } as const;

/**
 * Removes from a backup the deferred steps whose save is not committed. It renumbers the other steps, because both
 * stores expect a history without gaps.
 */
export class UnsavedSteps {
  readonly #items: FrozenItems;
  readonly #byActor = new Map<string, readonly UnsavedStep[]>();

  constructor(items: FrozenItems) {
    this.#items = items;
  }

  /** Reads an actor's history, and yields empty pages meanwhile. Call it before `omitFrom` gets the actor's records. */
  *find(name: string): Generator<readonly [], void> {
    const steps: (UnsavedStep & { readonly isDeferred: boolean })[] = [];
    let characters = 0;
    for (const [number, index, before, cause] of listSteps(this.#items, name)) {
      steps.push({ number, index, before, isDeferred: isDeferred(cause) });
      characters += cause.length;
      if (steps.length % PAUSE.steps !== 0 && characters < PAUSE.characters) continue;
      characters = 0;
      yield [];
    }
    if (!steps.some((step) => step.isDeferred)) return;
    steps.sort((a, b) => a.number - b.number);
    const saved = new Set(skipUnsavedSteps(steps, (step) => step.isDeferred));
    const unsaved = steps.filter((step) => !saved.has(step));
    if (unsaved.length > 0) this.#byActor.set(name, unsaved);
  }

  /** Returns the record as it would be without the unsaved steps; null if it is one of them. */
  omitFrom(record: BackupRecord): BackupRecord | null {
    if ('actor' in record) {
      const unsaved = this.#byActor.get(record.actor);
      if (unsaved === undefined) return record;
      const [firstStep, nextStep] = record.steps;
      const index = findSavedIndex(unsaved, record.index);
      return { ...record, index, steps: [firstStep, nextStep - unsaved.length] };
    }
    if (!('history' in record)) return record;
    const unsaved = this.#byActor.get(record.history);
    if (unsaved === undefined) return record;
    if (unsaved.some(({ number }) => number === record.number)) return null;
    const earlier = unsaved.filter(({ number }) => number < record.number).length;
    return { ...record, number: record.number - earlier, before: findSavedIndex(unsaved, record.before) };
  }
}

/** Returns the index of the latest saved step that is not after `index`. */
function findSavedIndex(unsaved: readonly UnsavedStep[], index: number): number {
  return unsaved.reduceRight((latest, step) => (step.index === latest ? step.before : latest), index);
}
