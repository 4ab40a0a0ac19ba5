import * as v from 'valibot';
import type { Opaque } from '../../../machines/operations.ts';
import { fromJson, type Json, withoutTypes } from '../../../machines/util/index.ts';
import { ADMIN_OPERATIONS, INDEX, NAME, type Protocol } from '../../core/wire/index.ts';
import type { ActorView, ClientOperation, ClientOutcome } from './operations.ts';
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
          input: v.exactOptional(v.string('an input as text')),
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

/** Converts the outcome of such a request to the body of its reply. */
export function toReply(outcome: ClientOutcome): Opaque {
  const parse = (text: string) => fromJson(withoutTypes(text)) as Json;
  const { type } = outcome;
  if (type === 'send_ok')
    return { type, ...(parse(outcome.view) as ActorView), emitted: parse(outcome.emitted) };
  if (type === 'read_actor_ok')
    return { type, ...(parse(outcome.view ?? '{}') as Partial<ActorView>), accepts: outcome.accepts };
  return outcome;
}
