import { fromJson, type Json } from '../../../../machines/util/index.ts';
import { hash } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { hashPayload } from '../../wire/idempotency.ts';
import type { ActorTypes } from '../model/actor-types.ts';
import { parseBody, reviveBody, type ValueText } from '../model/bodies.ts';
import { splitName } from '../model/record.ts';
import type { Issue } from '../model/schemas.ts';
import { exportActor } from '../step/export.ts';
import { checkImport, packImport, SnapshotMismatch } from '../step/import.ts';
import { LiveActor } from '../step/live-actor.ts';
import { show } from '../step/show.ts';
import type { StepContext } from '../step/step-context.ts';
import type { ShowCall } from './protocol.ts';
import { type ValidateCall, validateField } from './validation.ts';

export type ActorCalls = ReturnType<typeof createActorCalls>;

/** `token` must be unique, because the idempotency keys of the actor's invocations derive from it. */
type PackCall = ValueText & { readonly name: string; readonly token: string; readonly hasPlainKey: boolean };

/** Returns the functions that a node can call in every executor. They may run user code, but take no step. */
export function createActorCalls(types: ActorTypes, context: StepContext) {
  const withActor = <T>(name: string, run: (live: LiveActor) => T, token = context.token): T => {
    const type = types.get(splitName(name)[0])!;
    const live = new LiveActor(types, type, name, { ...context, token });
    return live.runAs('runtime', () => run(live));
  };
  return {
    show: ({ name, row }: ShowCall) => show(types, name, row, context),
    validate: (call: ValidateCall) => validateField(types, call),
    checkImport: ({ name, text }: { readonly name: string; readonly text: string }) =>
      catchMismatch(() => withActor(name, (live) => checkImport(live, types.codec.decode(text)))),
    packImport: (call: PackCall) =>
      catchMismatch(() => withActor(call.name, (live) => packText(live, call), call.token)),
    exportActor: ({ name, row }: ShowCall) => withActor(name, (live) => exportActor(live, row)),
  };
}

/** Returns the payload of the operation for a large import, or null if the text has no snapshot. */
function packText(live: LiveActor, { text, format, hasPlainKey }: PackCall) {
  const parsed = format === 'encoded' ? live.types.codec.decode(text) : parseBody(text);
  if (!isFields(parsed) || !('snapshot' in parsed)) return null;
  const body = format === 'rich' ? reviveBody(parsed, true) : parsed;
  const textHash = hash(0, text);
  // A client repeats a numbered request unchanged, so that text needs no second parse.
  const hashes = hasPlainKey
    ? { payloadHash: hashPayload(fromJson(text) as Json), formerPayloadHash: textHash }
    : { payloadHash: textHash };
  return { state: packImport(live, body), hashes };
}

function catchMismatch<T>(run: () => T): { readonly result: T } | { readonly issue: Issue } {
  try {
    return { result: run() };
  } catch (error) {
    if (error instanceof SnapshotMismatch) return { issue: error.issue };
    throw error;
  }
}
