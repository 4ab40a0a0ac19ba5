/**
 * Converts users' bytes to text. A byte order mark at the start is dropped. Invalid UTF-8 is refused, because replacing
 * it with U+FFFD would lose data, and could make two keys equal.
 */

export class NotUtf8Error extends Error {
  constructor() {
    super('it is not UTF-8; save it in that encoding');
  }
}

/**
 * Returns a function that decodes one text after another, or with `stream` the chunks of a single text. It throws
 * `NotUtf8Error`.
 */
export function createDecoder({ stream = false, ignoreBOM = false } = {}): (bytes: Uint8Array) => string {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM });
  const options = stream ? { stream } : undefined;
  return (bytes) => {
    try {
      return decoder.decode(bytes, options);
    } catch (error) {
      throw error instanceof TypeError ? new NotUtf8Error() : error;
    }
  };
}

/** Decodes a whole text. @throws NotUtf8Error */
export const decodeText = createDecoder();
