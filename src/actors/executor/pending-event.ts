import type { AnyEventObject } from 'xstate';
import type { Codec } from '../model/values.ts';

/**
 * An event that user code has sent asynchronously. Its step runs again after a full mailbox or a failed shared save, and
 * the earlier run can have changed the event in place, also through the context.
 */
export type PendingEvent = {
  readonly name: string;
  event: AnyEventObject;
  /** The encoded event before the first run of its step, or null if it cannot be encoded. */
  original?: string | null;
};

/**
 * Records the event before the first run of its step, and undoes all changes before a later run. An unchanged event keeps
 * its identity. Returns false if the event cannot be encoded, so that changes cannot be undone.
 */
export function resetEvent(pending: PendingEvent, codec: Codec): boolean {
  if (pending.original === null) return false;
  const text = tryEncode(pending.event, codec);
  if (pending.original === undefined) pending.original = text;
  else if (pending.original !== text) pending.event = codec.decode(pending.original) as AnyEventObject;
  return pending.original !== null;
}

function tryEncode(event: AnyEventObject, codec: Codec): string | null {
  try {
    return codec.encode(event, String);
  } catch {
    return null;
  }
}
