import * as v from 'valibot';
import type { ClientOperation } from '../../../machines/operations.ts';
import { ADMIN_OPERATIONS, INDEX, NAME, type Protocol } from '../../wire/messages.ts';
import { servedProtocol } from './served-shapes.ts';

const IDEMPOTENCY_KEY = v.object(
  { clientId: NAME, number: INDEX, ackedBelow: INDEX },
  'an object with clientId, number and ackedBelow',
);

/** The requests with which `actorum sim` uses the actors of a node. Applications use HTTP. */
export function actorProtocol(): Protocol {
  const actor = { actor: NAME, id: NAME };
  return {
    ...servedProtocol('ryw-kv'),
    operations: new Map<string, v.GenericSchema<unknown, ClientOperation>>([
      [
        'send',
        v.object({
          type: v.literal('send'),
          ...actor,
          event: v.string('an event as text'),
          idempotencyKey: IDEMPOTENCY_KEY,
        }),
      ],
      ['create', v.object({ type: v.literal('create'), ...actor, idempotencyKey: IDEMPOTENCY_KEY })],
      // It shows that a node serves, also if it has no machines.
      ['read', v.object({ type: v.literal('read'), key: INDEX })],
      ['read_actor', v.object({ type: v.literal('read_actor'), ...actor })],
      ...ADMIN_OPERATIONS,
    ]),
  };
}
