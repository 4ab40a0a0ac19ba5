/** What the server uses of this folder. */

export {
  type StateValue,
  TRACE_FORMAT,
  TRACE_VERSION,
  type TraceHeader,
  type TraceRecord,
  type TraceSink,
} from './format.ts';
export { Tracer } from './tracer.ts';
export { activeIds } from './world.ts';
