import * as v from 'valibot';
import type { ClientOperation, JsonEvent } from '../../machines/operations.ts';
import { ADMIN_OPERATIONS, INDEX, NAME, type Protocol } from './messages.ts';
import { isFields, isStorable } from './values.ts';

const EVENT = v.custom<JsonEvent>(
  (value) => isFields(value) && typeof value.type === 'string' && isStorable(value),
  'an event, such as {"type": "PAY"}',
);
const ONCE = v.object(
  { series: NAME, number: INDEX, floor: INDEX },
  'an object with series, number and floor',
);

/**
 * The requests with which `actorum sim` and `actorum test` use the actors of a node. Applications use HTTP.
 * @param wallMs the clock of the node, at which the delays of an event begin
 */
export function actorProtocol(wallMs: () => number): Protocol {
  const timed = <T extends object>(op: T) => ({ ...op, nowMs: wallMs() });
  const actor = { actor: NAME, id: NAME };
  return {
    workload: 'ryw-kv',
    operations: new Map<string, v.GenericSchema<unknown, ClientOperation>>([
      [
        'send',
        v.pipe(
          v.object({ type: v.literal('send'), ...actor, event: EVENT, once: ONCE }),
          v.transform((op) => timed(op)),
        ),
      ],
      ['look', v.object({ type: v.literal('look'), ...actor })],
      [
        'trail',
        v.pipe(
          v.object({ type: v.literal('trail'), from: INDEX, to: INDEX }),
          v.transform((op) => timed(op)),
        ),
      ],
      ...ADMIN_OPERATIONS,
    ]),
  };
}
