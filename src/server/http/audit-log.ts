import type { LogFields, Logger } from '../../core/platform/index.ts';

/** One operation that an operator may later ask about: its kind, and what it has affected. It contains no values. */
export type AuditEntry = { readonly action: string } & LogFields;

/** The caller of a request. No field is a secret. */
export type AuditCaller = {
  /** The IP address. */
  readonly client: string | undefined;
  /** The name that the `authorize` hook has returned. */
  readonly user?: string | undefined;
  /** The fingerprint of a token of the token file. */
  readonly token?: string | undefined;
  /** The subject of a client certificate. */
  readonly certificate?: string | undefined;
};

/** Logs the caller of each backup, repair or deletion, and counts denials. See docs/operate.md. */
export class AuditLog {
  readonly denials = { unauthenticated: 0, forbidden: 0, certificate: 0 };
  readonly #log: Logger;

  constructor(log: Logger) {
    this.#log = log;
  }

  /** @param outcome `unknown` if the operation has timed out, and may have been applied */
  record({ action, ...target }: AuditEntry, caller: AuditCaller, outcome: 'ok' | 'unknown'): void {
    const fields = Object.entries({ ...target, outcome, ...caller }).filter(
      ([, value]) => value !== undefined,
    );
    const pairs = fields.map(([name, value]) => `${name}=${JSON.stringify(value)}`);
    this.#log.info(`audit ${action} ${pairs.join(' ')}`, { audit: action, ...Object.fromEntries(fields) });
  }
}
