/** What the server uses of this folder. */

export {
  actionOf,
  choice,
  command,
  flagOf,
  type Given,
  helpList,
  integer,
  number,
  parse,
  RARE,
  repeated,
  seconds,
  tlsCaOption,
  tokenFileOption,
} from './command.ts';
export { inspectDirectory } from './inspect-data.ts';
export { ProgressLine, untilInterrupted, warnAs } from './terminal.ts';
