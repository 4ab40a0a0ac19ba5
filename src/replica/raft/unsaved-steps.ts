import type { BackupRecord } from '../../protocol/backup.ts';
import { skipUnsavedSteps } from '../../protocol/stored-actors.ts';
import { listSteps } from './actor-tables.ts';
import type { FrozenItems } from './state-items.ts';

type UnsavedStep = { readonly number: number; readonly index: number; readonly before: number };

/**
 * Returns a function that removes from a backup the deferred steps whose save is not committed. It renumbers the other
 * steps, because both stores expect a history without gaps. Actor records must come before their steps.
 */
export function createUnsavedFilter(items: FrozenItems): (record: BackupRecord) => readonly BackupRecord[] {
  const byActor = new Map<string, readonly UnsavedStep[]>();
  return (record) => {
    if ('actor' in record) {
      const unsaved = findUnsaved(items, record.actor);
      if (unsaved.length === 0) return [record];
      byActor.set(record.actor, unsaved);
      const [firstStep, nextStep] = record.steps;
      const index = findSavedIndex(unsaved, record.index);
      return [{ ...record, index, steps: [firstStep, nextStep - unsaved.length] }];
    }
    if (!('history' in record)) return [record];
    const unsaved = byActor.get(record.history);
    if (unsaved === undefined) return [record];
    if (unsaved.some(({ number }) => number === record.number)) return [];
    const earlier = unsaved.filter(({ number }) => number < record.number).length;
    return [{ ...record, number: record.number - earlier, before: findSavedIndex(unsaved, record.before) }];
  };
}

function findUnsaved(items: FrozenItems, name: string): UnsavedStep[] {
  const steps = listSteps(items, name);
  const saved = new Set(skipUnsavedSteps(steps));
  return steps
    .filter((step) => !saved.has(step))
    .map(({ number, index, before }) => ({ number, index, before }));
}

/** Returns the index of the latest saved step that is not after `index`. */
function findSavedIndex(unsaved: readonly UnsavedStep[], index: number): number {
  return unsaved.reduceRight((latest, step) => (step.index === latest ? step.before : latest), index);
}
