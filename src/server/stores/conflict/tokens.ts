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

function toSignedText([actor, count]: VectorEntry): string {
  return `event ${actor}:${count}`;
}
