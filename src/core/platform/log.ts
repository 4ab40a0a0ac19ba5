import { type Logger as Pino, pino } from 'pino';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { wallMs } from './clock.ts';

/** The levels of log messages. The log goes to stderr, because stdout belongs to the protocol. */
export const LOG_LEVELS = ['silent', 'error', 'warn', 'info', 'debug'] as const;
/** @useDeclaredType */
export type LogLevel = (typeof LOG_LEVELS)[number];

/** Details for programs that read the log. Only the format `json` has them. */
export type LogFields = { readonly [name: string]: string | number };

/** Its functions need no `this`, so they can be passed as callbacks. */
export type Logger = {
  readonly [level in Exclude<LogLevel, 'silent'>]: (text: string, fields?: LogFields) => void;
};

export const LOG_FORMATS = ['text', 'json'] as const;
/** @useDeclaredType */
export type LogFormat = (typeof LOG_FORMATS)[number];

/** Creates a logger that writes one line for each message of `level` and above, before the call returns. */
export function createLogger(
  level: LogLevel,
  write: (line: string) => void = (line) => process.stderr.write(line),
  format: LogFormat = 'text',
): Logger {
  const options = {
    level,
    base: null,
    messageKey: 'text',
    timestamp: () => `,"time":"${new Date(wallMs()).toISOString()}"`,
    formatters: { level: (name: string) => ({ level: name }) },
  };
  const destination = { write: format === 'json' ? write : (line: string) => write(asText(line)) };
  // Most Maelstrom nodes never log. The executable loads pino only with the first line (scripts/build.mjs).
  let logger: Pino | undefined;
  const at =
    (name: keyof Logger) =>
    (text: string, fields: LogFields = {}) => {
      if (LOG_LEVELS.indexOf(name) > LOG_LEVELS.indexOf(level)) return;
      logger ??= pino(options, destination);
      logger[name](fields, text);
    };
  return { error: at('error'), warn: at('warn'), info: at('info'), debug: at('debug') };
}

/**
 * A message can quote ids and errors that clients have chosen, which must not start a line or control the terminal.
 * Only tabs and the line breaks before the frames of a stack trace stay.
 */
const UNPRINTABLE = /(?!\t|\n {4}at )[\p{Cc}\p{Zl}\p{Zp}]/gu;

function escapeCharacter(character: string): string {
  return character === '\n' ? '\\n' : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

function asText(line: string): string {
  const { level, text } = fromJson(line) as { readonly level: string; readonly text: string };
  return `actorum ${level}: ${text.replace(UNPRINTABLE, escapeCharacter)}\n`;
}
