import { pino } from 'pino';

/** The levels of log messages. The log goes to stderr, because stdout belongs to the protocol. */
export const LOG_LEVELS = ['silent', 'error', 'warn', 'info', 'debug'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/** Details for programs that read the log. Only the format `json` has them. */
export type LogFields = { readonly [name: string]: string | number };

/** Its functions need no `this`, so they can be passed as callbacks. */
export type Logger = {
  readonly [level in Exclude<LogLevel, 'silent'>]: (text: string, fields?: LogFields) => void;
};

export const LOG_FORMATS = ['text', 'json'] as const;
export type LogFormat = (typeof LOG_FORMATS)[number];

/** Creates a logger that writes one line for each message of `level` and above, before the call returns. */
export function createLogger(
  level: LogLevel,
  write: (line: string) => void = (line) => process.stderr.write(line),
  format: LogFormat = 'text',
): Logger {
  const logger = pino(
    {
      level,
      base: null,
      messageKey: 'text',
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (name) => ({ level: name }) },
    },
    { write: format === 'json' ? write : (line) => write(asText(line)) },
  );
  const at =
    (name: keyof Logger) =>
    (text: string, fields: LogFields = {}) =>
      logger[name](fields, text);
  return { error: at('error'), warn: at('warn'), info: at('info'), debug: at('debug') };
}

function asText(line: string): string {
  const { level, text } = JSON.parse(line);
  return `actorum ${level}: ${text}\n`;
}
