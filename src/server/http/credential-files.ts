import { createPrivateKey, type X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { createSecureContext } from 'node:tls';
import { exhaustMap, Subject, type Subscription, timer } from 'rxjs';
import {
  type ClientToken,
  describeFileError,
  formatFileOption,
  type Logger,
  parseCertificates,
  parseClientTokens,
  parseTime,
  readTokenLines,
  toTrustAnchors,
  utcText,
  wallMs,
} from '../../core/platform/index.ts';
import { decodeText, UsageError } from '../../core/util/index.ts';
import type { Credentials, Tls } from '../transport/sockets.ts';
import type { Live } from '../util/live.ts';

/** The contents of a node's credential files. A field is null if the node has no such file. */
export type NodeCredentials = {
  readonly tls: Tls | null;
  readonly etcdClientCa: string | null;
  readonly tokens: readonly ClientToken[] | null;
};

export const NO_CREDENTIALS: NodeCredentials = { tls: null, etcdClientCa: null, tokens: null };

type Option = 'tls.cert' | 'tls.key' | 'tls.ca' | 'etcdClientCa' | 'tokenFile';

type ReloadTime = 'now' | 'when settled';

type Settings = {
  readonly paths: { readonly [option in Option]: string | undefined };
  /** Whether the node has peers that authenticate with an admin token. */
  readonly needsAdminToken: boolean;
  formatOption(option: Option): string;
};

/** Files that are replaced together or not at all. A fault in one group does not hold back the others. */
type Group = {
  readonly files: readonly CredentialFile[];
  parse(): Partial<NodeCredentials>;
  /** What applies if `parse` fails after the start. With null, the previous contents stay in use. */
  salvage(): Partial<NodeCredentials> | null;
  /** Whether the files have changed since their contents were last taken into use. */
  isPending: boolean;
  /** How many reads in a row have found the files unchanged. */
  equalReads: number;
  /** Why the changed files are not in use; null if they have no known fault. */
  fault: string | null;
};

/** The files are polled, because file watchers miss swapped symbolic links and changes on network file systems. */
const POLL_MS = 1000;
/**
 * How many further reads must find the same contents before they apply. The first half of a file can be valid by itself,
 * and `COMMAND > FILE` leaves the file empty for as long as the command takes.
 */
const SETTLING_READS = { written: 1, empty: 5 } as const;
const DAY_MS = 24 * 60 * 60 * 1000;
/** The log warns in the last fifth of a certificate's lifetime, and at most this long before its end. */
const WARNING_MS = 14 * DAY_MS;

/** Reads a node's certificates and tokens, and reads them again when they change. See docs/deploy.md. */
export class CredentialFiles implements Live<NodeCredentials> {
  current = NO_CREDENTIALS;
  readonly changes = new Subject<void>();
  readonly #groups: Group[] = [];
  readonly #formatOption: Settings['formatOption'];
  #reloaded = Promise.resolve();
  #expiries: readonly Expiry[];
  /** When each warning about an expiry was last logged. */
  readonly #warnedMs = new Map<string, number>();

  /** @throws UsageError if a file cannot be used */
  constructor({ paths, needsAdminToken, formatOption }: Settings) {
    this.#formatOption = formatOption;
    const open = (option: Option) => paths[option] && new CredentialFile(formatOption(option), paths[option]);
    const [cert, key, ca] = (['tls.cert', 'tls.key', 'tls.ca'] as const).map(open);
    if (cert && key && ca) this.#add([cert, key, ca], () => ({ tls: this.#parseTls(cert, key, ca) }));
    const clientCa = open('etcdClientCa');
    if (clientCa) this.#add([clientCa], () => ({ etcdClientCa: clientCa.parse(toTrustAnchors) }));
    const tokens = open('tokenFile');
    if (tokens)
      this.#add(
        [tokens],
        () => ({ tokens: parseTokens(tokens, needsAdminToken) }),
        () => salvageTokens(tokens, needsAdminToken ? listAdminTokens(this.current.tokens) : []),
      );
    this.#expiries = listExpiries(this.current);
  }

  get hasFiles(): boolean {
    return this.#groups.length > 0;
  }

  /** Whether a changed file cannot be used, or only in part. */
  get isStale(): boolean {
    return this.#groups.some(({ fault }) => fault !== null);
  }

  /** Reloads changed files and warns about expiring certificates, until the subscription ends. */
  watch(log: Logger): Subscription {
    return timer(0, POLL_MS)
      .pipe(exhaustMap(() => this.reload(log, 'when settled')))
      .subscribe(() => this.#warnAboutExpiry(log));
  }

  /**
   * Reads the files, and uses those that have changed and are valid. It logs faults, and never rejects.
   * @param time `when settled` waits for `SETTLING_READS`
   */
  reload(log: Logger, time: ReloadTime): Promise<void> {
    // If a signal's read overlapped with a poll's, the older content could arrive last.
    this.#reloaded = this.#reloaded.then(() => this.#reloadGroups(log, time));
    return this.#reloaded;
  }

  async #reloadGroups(log: Logger, time: ReloadTime): Promise<void> {
    for (const group of this.#groups) {
      const hasChanged = (await Promise.all(group.files.map((file) => file.refresh()))).includes(true);
      group.isPending ||= hasChanged;
      group.equalReads = hasChanged ? 0 : group.equalReads + 1;
      const neededReads = SETTLING_READS[group.files.some(({ text }) => text === '') ? 'empty' : 'written'];
      if (group.isPending && (time === 'now' || group.equalReads >= neededReads)) this.#replace(group, log);
    }
  }

  #add(files: Group['files'], parse: Group['parse'], salvage: Group['salvage'] = () => null): void {
    this.current = { ...this.current, ...parse() };
    this.#groups.push({ files, parse, salvage, isPending: false, equalReads: 0, fault: null });
  }

  #replace(group: Group, log: Logger): void {
    try {
      this.current = { ...this.current, ...group.parse() };
    } catch (error) {
      const { message } = error as Error;
      const salvaged = group.salvage();
      const outcome = salvaged
        ? 'only the valid lines of the file apply now'
        : 'the node keeps its previous credentials';
      if (message !== group.fault) log.warn(`${message}; ${outcome}`);
      group.fault = message;
      if (salvaged === null) return;
      group.isPending = false;
      this.current = { ...this.current, ...salvaged };
      return this.changes.next();
    }
    group.isPending = false;
    group.fault = null;
    this.#expiries = listExpiries(this.current);
    this.changes.next();
    log.info(`reloaded ${group.files.map(({ title }) => title).join(', ')}`);
  }

  #parseTls(certFile: CredentialFile, keyFile: CredentialFile, caFile: CredentialFile): Tls {
    const [leaf] = certFile.parse(parseCertificates);
    const key = keyFile.parse((text) => {
      if (leaf.checkPrivateKey(createPrivateKey(text))) return text;
      throw new Error(`it is not the key of ${certFile.title}`);
    });
    const ca = caFile.parse(toTrustAnchors);
    return certFile.parse((cert) => {
      const isRenewal = this.current.tls !== null && cert !== this.current.tls.cert;
      if (isRenewal && (wallMs() < parseTime(leaf.validFrom) || wallMs() > parseTime(leaf.validTo)))
        throw new Error(`the certificate is valid only from ${leaf.validFrom} to ${leaf.validTo}`);
      // OpenSSL has further demands, such as the length of a key. They must fail here, and not in a listener.
      createSecureContext({ cert, key, ca });
      return { cert, key, ca };
    });
  }

  #warnAboutExpiry(log: Logger): void {
    const nowMs = wallMs();
    for (const { option, startMs, endMs } of this.#expiries) {
      if (endMs - nowMs > Math.min(WARNING_MS, (endMs - startMs) / 5)) continue;
      const verb = nowMs < endMs ? 'expires' : 'expired';
      const text = `a certificate in ${this.#formatOption(option)} ${verb} at ${utcText(endMs)}; replace the file, and the node reloads it`;
      if (nowMs < (this.#warnedMs.get(text) ?? 0) + DAY_MS) continue;
      this.#warnedMs.set(text, nowMs);
      log.warn(text);
    }
  }
}

class CredentialFile {
  /** The option and its value, for messages. */
  readonly title: string;
  /** Null for a pipe, which can be read only once. */
  readonly #path: string | null = null;
  #content: Buffer | NodeJS.ErrnoException;

  constructor(option: string, path: string) {
    this.title = formatFileOption(option, path);
    try {
      this.#content = readFileSync(path);
      if (statSync(path).isFile()) this.#path = resolve(path);
    } catch (error) {
      this.#content = error as Error;
    }
  }

  /** Reads the file again, and returns whether it has changed since the previous read. */
  async refresh(): Promise<boolean> {
    if (this.#path === null) return false;
    const before = this.#content;
    this.#content = await readFile(this.#path).catch((error: Error) => error);
    return String(this.#content) !== String(before);
  }

  /** The text even if it is not UTF-8. It is empty if the file is missing, and null if it cannot be read. */
  get text(): string | null {
    if (Buffer.isBuffer(this.#content)) return this.#content.toString();
    return this.#content.code === 'ENOENT' ? '' : null;
  }

  /** @throws UsageError that names the file, if it is unreadable or `parse` throws */
  parse<T>(parse: (text: string) => T): T {
    try {
      if (!Buffer.isBuffer(this.#content)) throw this.#content;
      return parse(decodeText(this.#content));
    } catch (error) {
      throw new UsageError(
        `${this.title}: ${describeFileError(error)}`,
        'see docs/deploy.md for the expected file',
      );
    }
  }
}

function parseTokens(file: CredentialFile, needsAdminToken: boolean): readonly ClientToken[] {
  const tokens = file.parse(parseClientTokens);
  if (!needsAdminToken || listAdminTokens(tokens).length > 0) return tokens;
  throw new UsageError(
    `${file.title} has no admin token, which nodes without TLS need to connect`,
    'add the same line "TOKEN admin" on all nodes',
  );
}

/**
 * A fault in a token file must not keep a removed token alive. Only an error of the read says nothing about tokens.
 * @param peerTokens the admin tokens with which the peers connect. If the valid lines have no admin token, those that
 *   still begin a line stay, because one typo in a shared file would otherwise stop the whole cluster
 */
function salvageTokens(file: CredentialFile, peerTokens: readonly string[]): Partial<NodeCredentials> | null {
  if (file.text === null) return null;
  const { tokens } = readTokenLines(file.text);
  if (listAdminTokens(tokens).length > 0) return { tokens };
  const firstWords = file.text.split('\n').map((line) => line.trim().split(/\s/)[0]);
  const kept = peerTokens.filter((text) => firstWords.includes(text));
  const others = tokens.filter(({ text }) => !kept.includes(text));
  return { tokens: [...others, ...kept.map((text): ClientToken => ({ text, rights: 'admin' }))] };
}

export function listAdminTokens(tokens: NodeCredentials['tokens']): readonly string[] {
  return (tokens ?? []).filter(({ rights }) => rights === 'admin').map(({ text }) => text);
}

/** Peers authenticate with their certificates. Without TLS, they use the admin tokens. */
export function selectPeerCredentials({ tls, tokens }: NodeCredentials): Credentials {
  return tls ?? (tokens && { secrets: listAdminTokens(tokens) });
}

/** The validity of the certificate that expires first in the file of an option, in milliseconds since 1970. */
type Expiry = { readonly option: Option; readonly startMs: number; readonly endMs: number };

export function listExpiries({ tls, etcdClientCa }: NodeCredentials): readonly Expiry[] {
  const endOf = ({ validTo }: X509Certificate) => parseTime(validTo);
  const describe = (option: Option, pem: string | null = null) => {
    if (pem === null) return [];
    const first = parseCertificates(pem).reduce((a, b) => (endOf(b) < endOf(a) ? b : a));
    return [{ option, startMs: parseTime(first.validFrom), endMs: endOf(first) }];
  };
  return [
    ...describe('tls.cert', tls?.cert),
    ...describe('tls.ca', tls?.ca),
    ...describe('etcdClientCa', etcdClientCa),
  ];
}
