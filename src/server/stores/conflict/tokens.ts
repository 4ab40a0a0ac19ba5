import type { VectorEntry, VersionVector } from '../../../../machines/clocks/version-vector.ts';
import {
  type ClockToken,
  formatToken,
  MAX_ISSUED_LENGTH,
  type SignedEvent,
} from '../../../../machines/session/token.ts';
import type { Signer, Verification } from './signer.ts';

export function eventsOf(token: ClockToken): VersionVector {
  return token.map(([actor, count]) => [actor, count]);
}

/**
 * Returns the text of a token, without its oldest events if it would be too long.
 * @param earlier a verified token, whose signatures are used again
 */
export function encodeToken(signer: Signer, events: VersionVector, earlier: ClockToken): string {
  const token = events.map(
    (event): SignedEvent =>
      earlier.find(([actor, count]) => actor === event[0] && count === event[1]) ?? [
        ...event,
        signer.sign(toSignedText(event)),
      ],
  );
  while (token.length > 1 && formatToken(token).length > MAX_ISSUED_LENGTH) token.shift();
  return formatToken(token);
}

export function verifyEvent(signer: Signer, [actor, count, signature]: SignedEvent): Verification {
  return signer.verify(toSignedText([actor, count]), signature);
}

/** Returns the signed form of a write's timestamp. */
export function encodeStamp(signer: Signer, ts: number): string {
  return `${ts}:${signer.sign(`stamp ${ts}`)}`;
}

/**
 * The inverse of `encodeStamp`.
 * @returns null if this node cannot verify the signature, and `malformed` if the text is no stamp at all
 */
export function decodeStamp(signer: Signer, stamp: string): number | null | 'malformed' {
  const [, ts, signature] = /^([\d.e-]{1,30}):(\w+\.[\w-]+)$/.exec(stamp) ?? [];
  if (signature === undefined) return 'malformed';
  return signer.verify(`stamp ${ts}`, signature) === 'valid' ? Number(ts) : null;
}

function toSignedText([actor, count]: VectorEntry): string {
  return `event ${actor}:${count}`;
}
