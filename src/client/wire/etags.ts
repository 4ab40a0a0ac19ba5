/** The index of a key's latest write, in the response to a read. Unlike `ETag`, proxies do not rewrite this header. */
export const WRITTEN = 'actorum-written';

/** A proxy that compresses a response makes its tag weak, or appends the name of the encoding: `W/"17"`, `"17-gzip"`. */
const ETAG = /^\s*(?:W\/)?"(\d{1,16})(?:[-+;:_]+[A-Za-z]{1,8})*"\s*$/;

/** Returns the index in an ETag of a node; null for any other text. */
export function parseEtag(text: string): number | null {
  const index = Number(ETAG.exec(text)?.[1]);
  return Number.isSafeInteger(index) ? index : null;
}
