/** The clock and random numbers of the program that uses the library: Node, a browser or another runtime. */

/** A time in milliseconds that never goes back. */
export const nowMs = (): number => performance.now();

/** 32 random bits. */
export const randomBits = (): number => crypto.getRandomValues(new Uint32Array(1))[0] as number;
