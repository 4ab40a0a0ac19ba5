import type { ActorRow } from '../../../machines/durable/changes.ts';
import type { RegisterItem } from '../register-type.ts';
import type { ActorTables } from './actor-tables.ts';
import { nameOfKey } from './key-registers.ts';
import type { StateItems } from './state-items.ts';

/**
 * Converts the items of storage formats 3 and 4. They named string keys by their JSON, which has another order, and had no
 * indexes of actors. The result does not depend on the index of the checkpoint, so all nodes get the same state.
 */
export function upgrade(items: StateItems, actors: ActorTables): void {
  for (const [name, stored] of [...items.scan('key/"')]) {
    items.set(name, undefined);
    items.add(nameOfKey(JSON.parse(name.slice('key/'.length))), stored);
  }
  for (const [name, [index, row]] of [...items.scan<RegisterItem>('actor/')]) {
    items.set(name, undefined);
    const actor = { row: row as ActorRow, index, sinceMs: 0, firstStep: 0, nextStep: 0 };
    actors.adopt(name.slice('actor/'.length), actor);
  }
}
