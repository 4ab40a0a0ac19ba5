import { type ConnectionOptions, connect, errors, type NatsConnection } from '@nats-io/transport-node';
import { defer, repeat, Subscription, startWith, takeWhile } from 'rxjs';
import type { NamedTimers } from '../host/clock.ts';
import { timerOf } from '../runtime/ports.ts';
import { messageOf } from '../util/format.ts';
import { cut } from './parts.ts';
import { QUEUE_LIMIT_BYTES } from './peer-transport.ts';

export type NatsHandlers = {
  /** The subjects to subscribe to. */
  readonly subjects: readonly string[];
  readonly onPayload: (subject: string, payload: Uint8Array) => void;
  readonly onUp: (server: string) => void;
  readonly onDown: (reason: string) => void;
  /** The server refuses something, such as a subject. */
  readonly onRefusal: (reason: string) => void;
};

/** The public `setServers` came with version 3.4 of the client, which needs Node 22. */
type Internals = {
  readonly protocol: {
    readonly servers: { getServers(): { readonly listen: string }[]; addServer(server: string): void };
  };
};

type Item = { readonly subject: string; readonly payload: Uint8Array };

/**
 * The most bytes that the server may not have confirmed yet. What is beyond waits here, where it can be counted and
 * limited. The client library would buffer any amount.
 */
const WINDOW_BYTES = 512 * 1024;
const CONFIRM_BYTES = 64 * 1024;
/** Parts are no longer than this, even if the server allows it, so that both ends see a long message move. */
const LONGEST_PART_BYTES = 128 * 1024;
const RETRY_MS = 100;
const PING_MS = 250;
/** A server that has sent nothing for so many pings is left. The client library would count only answers to pings. */
const SILENT_PINGS = 6;

/** One connection to the NATS servers. It never gives up. */
export class NatsLane {
  readonly #name: string;
  readonly #servers: readonly string[];
  readonly #options: ConnectionOptions;
  readonly #handlers: NatsHandlers;
  readonly #timers: NamedTimers;
  #connection: NatsConnection | null = null;
  #isUp = false;
  /** The attempts to connect. They end when the lane is closed. */
  readonly #attempts = new Subscription();
  #pings = Subscription.EMPTY;
  #queue: Item[] = [];
  #queueBytes = 0;
  #unconfirmedBytes = 0;
  #isConfirming = false;
  #messages = 0;
  #silentPings = 0;

  /** @param name unique in this process */
  constructor(
    name: string,
    { servers, ...options }: Omit<ConnectionOptions, 'servers'> & { readonly servers: readonly string[] },
    timers: NamedTimers,
    handlers: NatsHandlers,
  ) {
    this.#name = name;
    this.#servers = servers;
    this.#timers = timers;
    this.#handlers = handlers;
    this.#options = {
      name,
      reconnectTimeWait: RETRY_MS,
      reconnectJitter: RETRY_MS,
      reconnectJitterTLS: RETRY_MS,
      maxReconnectAttempts: -1,
      ignoreAuthErrorAbort: true,
      timeout: 1500,
      ...options,
    };
    // The first server may start later than this node.
    const pause = () => timerOf(timers, name, RETRY_MS);
    this.#attempts.add(
      defer(() => this.#connect())
        .pipe(repeat({ delay: pause }))
        .subscribe(),
    );
  }

  get isUp(): boolean {
    return this.#isUp;
  }

  /** Whether the server has not yet read all of a long message. */
  get isSending(): boolean {
    return this.#isUp && this.#unconfirmedBytes >= CONFIRM_BYTES;
  }

  /** The bytes that wait for one subject. */
  waitingBytes(subject: string): number {
    return this.#queue.reduce((sum, item) => (item.subject === subject ? sum + item.payload.length : sum), 0);
  }

  /** @returns false if the payload was dropped, because there is no server or too much waits */
  publish(subject: string, payload: Uint8Array): boolean {
    if (!this.#isUp || this.#connection === null) return false;
    if (this.#queueBytes > 0 && this.#queueBytes + payload.length > QUEUE_LIMIT_BYTES) return false;
    this.#messages += 1;
    const limit = Math.min(LONGEST_PART_BYTES, this.#connection.info?.max_payload ?? LONGEST_PART_BYTES);
    for (const part of cut(payload, limit, this.#messages)) {
      this.#queue.push({ subject, payload: part });
      this.#queueBytes += part.length;
    }
    this.#pump();
    return true;
  }

  /** Sends what waits, for a moment, and closes the connection. */
  async close(withinMs: number): Promise<void> {
    this.#attempts.unsubscribe();
    this.#pings.unsubscribe();
    const connection = this.#connection;
    if (connection === null) return;
    if (this.#isUp) {
      await Promise.race([
        connection.flush().catch(() => {}),
        new Promise<void>((resolve) => this.#timers.set(this.#name, withinMs, resolve)),
      ]);
      this.#timers.clear(this.#name);
    }
    await connection.close();
  }

  async #connect(): Promise<void> {
    try {
      const connection = await connect({ ...this.#options, servers: [...this.#servers] });
      if (this.#attempts.closed) return await connection.close();
      this.#connection = connection;
      // The client has forgotten the servers that did not answer at first.
      const pool = (connection as NatsConnection & Internals).protocol.servers;
      const known = pool.getServers().map(({ listen }) => listen);
      for (const server of this.#servers) if (!known.includes(server)) pool.addServer(server);
      for (const subject of this.#handlers.subjects) {
        connection.subscribe(subject, {
          callback: (error, message) => {
            this.#silentPings = 0;
            if (error === null) this.#handlers.onPayload(message.subject, message.data);
            else this.#handlers.onRefusal(error.message);
          },
        });
      }
      this.#up(connection);
      await this.#watch(connection);
    } catch (error) {
      if (this.#attempts.closed) return;
      this.#handlers.onDown(reasonOf(error));
    }
  }

  #up(connection: NatsConnection): void {
    this.#isUp = true;
    this.#silentPings = 0;
    this.#handlers.onUp(connection.getServer());
    this.#pings.unsubscribe();
    this.#pings = timerOf(this.#timers, `${this.#name} ping`, PING_MS)
      .pipe(
        repeat(),
        startWith(null),
        takeWhile(() => this.#isUp && !this.#attempts.closed),
      )
      .subscribe(() => this.#ping(connection));
  }

  #ping(connection: NatsConnection): void {
    this.#silentPings += 1;
    if (this.#silentPings > SILENT_PINGS) void connection.reconnect();
    else this.#confirm(connection);
  }

  #down(reason: string): void {
    this.#isUp = false;
    this.#queue = [];
    this.#queueBytes = 0;
    this.#unconfirmedBytes = 0;
    if (!this.#attempts.closed) this.#handlers.onDown(reason);
  }

  /** Ends when the connection is closed for good. */
  async #watch(connection: NatsConnection): Promise<void> {
    for await (const status of connection.status()) {
      if (status.type === 'disconnect') this.#down(`the connection to ${status.server} is lost`);
      else if (status.type === 'reconnect') this.#up(connection);
      else if (status.type === 'error') this.#handlers.onRefusal(status.error.message);
    }
    this.#down('the connection is closed');
  }

  #pump(): void {
    const connection = this.#connection;
    let sent = 0;
    while (connection !== null && sent < this.#queue.length && this.#unconfirmedBytes < WINDOW_BYTES) {
      const { subject, payload } = this.#queue[sent] as Item;
      try {
        connection.publish(subject, payload);
      } catch (error) {
        this.#handlers.onRefusal(reasonOf(error));
      }
      sent += 1;
      this.#queueBytes -= payload.length;
      this.#unconfirmedBytes += payload.length;
    }
    this.#queue.splice(0, sent);
    if (connection !== null && this.#unconfirmedBytes >= CONFIRM_BYTES) this.#confirm(connection);
  }

  /** Waits until the server has read everything up to here. */
  async #confirm(connection: NatsConnection): Promise<void> {
    if (this.#isConfirming) return;
    this.#isConfirming = true;
    const bytes = this.#unconfirmedBytes;
    // It fails when the connection is lost, and then nothing is unconfirmed any more.
    const isConfirmed = await connection.flush().then(
      () => true,
      () => false,
    );
    if (isConfirmed) this.#silentPings = 0;
    this.#isConfirming = false;
    this.#unconfirmedBytes = Math.max(0, this.#unconfirmedBytes - bytes);
    this.#pump();
  }
}

function reasonOf(error: unknown): string {
  if (error instanceof errors.AuthorizationError) {
    return 'it refuses the login: check the user and password, the token or the credentials';
  }
  return messageOf(error);
}
