/** The clock and random numbers of the program that uses the library: Node, a browser or another runtime. */

/** A time in milliseconds that never goes back. */
export const nowMs = (): number => performance.now();

/** 32 random bits. */
export const randomBits = (): number => crypto.getRandomValues(new Uint32Array(1))[0] as number;

/** Calls a function after so many milliseconds. Returns a function that cancels the call. */
export function after(ms: number, run: () => void): () => void {
  const timer = setTimeout(run, ms);
  return () => clearTimeout(timer);
}
