/** What the server uses of this folder. */

export { parseCertificates, parseTime, splitCertificates, toTrustAnchors } from './certificates.ts';
export {
  afterThisTurn,
  hasRealTimers,
  monotonicMs,
  NamedTimers,
  pause,
  pollUntil,
  sleep,
  sleepActive,
  utcText,
  wallMs,
  yieldToEventLoop,
} from './clock.ts';
export { freshSeed, randomId, randomLeaseId, randomSecret } from './entropy.ts';
export { HEAP_LIMIT_BYTES, tuneHeap } from './heap.ts';
export { type HttpAddress, isHttpUrl, readHttpAddress } from './http-address.ts';
export { isBuilding, onLauncherExit } from './launcher.ts';
export { createLineWriter, type LineWriter } from './line-writer.ts';
export { createLineSplitter, type Line } from './lines.ts';
export { type Exports, loadWithMachines } from './load-module.ts';
export {
  createLogger,
  LOG_FORMATS,
  LOG_LEVELS,
  type LogFields,
  type LogFormat,
  type Logger,
  type LogLevel,
} from './log.ts';
export { builtModuleFile, consolePageFile, packageVersion } from './package.ts';
export { awaitRealTurn, readRealMs, sleepReally } from './real-time.ts';
export { fetchTrusting, type JsonRequest, openRequest, requestJson } from './request-json.ts';
export { describeFileError, formatFileOption } from './secret-files.ts';
export {
  type ClientToken,
  deriveKey,
  fingerprintToken,
  includesRights,
  isToken,
  parseClientTokens,
  type Rights,
  readTokenLines,
} from './token.ts';
export { enter } from './world/current.ts';
