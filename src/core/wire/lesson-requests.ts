import * as v from 'valibot';
import type { LessonWorkload, Workload } from '../../../machines/workloads.ts';
import { isStorable, STORABLE } from './values.ts';

/** The schema of each request, by its type. The message of each field's schema completes "must be …". */
type Schemas = { readonly [type: string]: v.GenericSchema };

const INTEGER = v.custom(Number.isSafeInteger, 'an integer');
const COUNT = v.custom((value) => Number.isSafeInteger(value) && Number(value) >= 0, 'an integer from 0');
const VALUE = v.custom(isStorable, STORABLE);
const KEY = v.string('a string');
const OFFSETS = v.object({ offsets: v.record(KEY, COUNT, 'an object with an offset for each key') });
const NO_FIELDS = v.object({});

function transactions(write: 'w' | 'append'): Schemas {
  const name = v.picklist(['r', write], `"r" or "${write}"`);
  const operation = v.tuple([name, INTEGER, VALUE], 'a list of an operation, a key and a value');
  return { txn: v.object({ txn: v.array(operation, 'a list of operations') }) };
}

/** What clients may send to our solutions of Maelstrom's workloads. The charts rely on these shapes. */
export const LESSON_REQUESTS: { readonly [W in Workload]?: Schemas } = {
  echo: { echo: v.object({ echo: VALUE }) },
  'unique-ids': { generate: NO_FIELDS },
  broadcast: { topology: NO_FIELDS, broadcast: v.object({ message: INTEGER }), read: NO_FIELDS },
  'g-set': { add: v.object({ element: INTEGER }), read: NO_FIELDS },
  'g-counter': { add: v.object({ delta: COUNT }), read: NO_FIELDS },
  'pn-counter': { add: v.object({ delta: INTEGER }), read: NO_FIELDS },
  kafka: {
    send: v.object({ key: KEY, msg: VALUE }),
    poll: OFFSETS,
    commit_offsets: OFFSETS,
    list_committed_offsets: v.object({ keys: v.array(KEY, 'a list of strings') }),
  },
  'txn-list-append': transactions('append'),
  'txn-rw-register': transactions('w'),
  'txn-read-committed': transactions('w'),
} satisfies Record<LessonWorkload, Schemas>;
