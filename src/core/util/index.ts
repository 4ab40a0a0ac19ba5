/** What the server uses of this folder. */

export { abortable, aborts } from './abort.ts';
export { nameClass } from './class-name.ts';
export { asObject, createEmpty, define, isObject, isPrimitive, replaceObjects } from './containers.ts';
export { DueQueue } from './due-queue.ts';
export {
  counted,
  formatBytes,
  formatMs,
  formatNumber,
  innerFrames,
  messageOf,
  shortened,
  truncated,
} from './format.ts';
export { crc32, fmix32, hash } from './hash.ts';
export { describeNonNumber } from './milliseconds.ts';
export { Prng } from './prng.ts';
export { commandLine } from './shell.ts';
export { advance, costOf, runToEnd, SLICE_BUDGET, type Sliced, Slicer } from './sliced.ts';
export { merged, sortedMap } from './sorted-map.ts';
export { formatStatePath, isActiveIn, parseStatePath, toStateValue } from './state-paths.ts';
export { TransientMap } from './transient-map.ts';
export { inWords, isUsageError, oneOf, refuseUnknown, UsageError, unwritable, withHint } from './usage.ts';
export { createDecoder, decodeText, NotUtf8Error } from './utf8.ts';
