import type { AnyStateMachine } from 'xstate';
import type { ActorView, JsonEvent } from '../../machines/operations.ts';
import { typesOf } from '../actors/machine-versions.ts';
import { copyOf, toPlain } from '../actors/plain.ts';
import { createLogger, type LogLevel } from '../host/log.ts';
import { readServeOptions } from './options.ts';
import { serve } from './serving.ts';

/**
 * A node of a cluster inside your own program (`actorum/node`).
 *
 * @example
 * const node = await startNode({ dataDir: 'data', actors: { order } });
 * await node.send('order', 'o-17', { type: 'PAY', amount: 5 });
 */

export type NodeOptions = {
  /** The name of this node; `n1` by default. */
  readonly id?: string;
  /** All first members, and where other nodes reach them: `{ n1: '10.0.0.1:7071' }`. Default: this node alone. */
  readonly cluster?: { readonly [node: string]: string };
  /** Become a member of a running cluster, through the HTTP address of any member. */
  readonly join?: string;
  /** The directory for durable state; `actorum-data/<id>` by default. */
  readonly dataDir?: string;
  /** The address of the HTTP interface; `127.0.0.1:7070` by default. Port 0 takes any free port. */
  readonly http?: string;
  /** The machines that the cluster runs, by the names of their types. All nodes need the same. A list has several versions. */
  readonly actors?: { readonly [type: string]: AnyStateMachine | readonly AnyStateMachine[] };
  /** PEM files: the certificate and the key of this node, and the CA that has signed the certificates of all nodes. */
  readonly tls?: { readonly cert: string; readonly key: string; readonly ca: string };
  readonly tokenFile?: string;
  /** Allow other machines without TLS. */
  readonly insecure?: boolean;
  /** What goes to stderr; `warn` by default. */
  readonly logLevel?: LogLevel;
};

export type SentEvent = ActorView & {
  /** The index of the log at which the event was applied. */
  readonly index: number;
  readonly emitted: readonly JsonEvent[];
};

export type EmbeddedNode = {
  readonly id: string;
  /** The address of the HTTP interface, for `connect` of `actorum/client`. */
  readonly url: string;
  /**
   * Sends an event to an actor, on whichever node the cluster handles it.
   * @throws Error when the actor does not take the event, or nothing is known of the outcome
   */
  send(type: string, id: string, event: JsonEvent): Promise<SentEvent>;
  /** Hands the leadership over, finishes the open requests, and stops. */
  stop(): Promise<void>;
};

/**
 * Starts a node, and resolves when it can serve requests.
 * @throws Error when an option, an address or the data directory cannot be used; the message says what to do
 */
export async function startNode(options: NodeOptions = {}): Promise<EmbeddedNode> {
  const { actors = {}, cluster, tls, logLevel = 'warn' } = options;
  const members =
    cluster &&
    Object.entries(cluster)
      .map(([id, address]) => `${id}=${address}`)
      .join();
  const args = Object.entries({
    id: options.id,
    cluster: members,
    join: options.join,
    'data-dir': options.dataDir,
    http: options.http,
    'tls-cert': tls?.cert,
    'tls-key': tls?.key,
    'tls-ca': tls?.ca,
    'token-file': options.tokenFile,
  }).flatMap(([name, value]) => (value === undefined ? [] : [`--${name}=${value}`]));
  const checked = readServeOptions(options.insecure === true ? [...args, '--insecure'] : args, {});
  if (checked === null) throw new Error('the options ask for help');
  const types = typesOf(
    Object.entries(actors).flatMap(([name, some]) => [some].flat().map((machine) => ({ name, machine }))),
  );
  const problems: string[] = [];
  const log = createLogger(logLevel);
  let onError = (text: string): void => void problems.push(text);
  const serving = await serve(checked, types, { ...log, error: (text) => onError(text) });
  onError = log.error;
  if (serving === null) throw new Error(problems.join('; '));
  const { node, url, close } = serving;
  node.failures.subscribe(log.error);
  await node.ready();
  const { failure } = node;
  if (failure !== null) {
    await close();
    throw new Error(failure);
  }
  return {
    id: node.id,
    url,
    async send(actor, id, given) {
      const event = copyOf(toPlain(given, 'the event')) as JsonEvent;
      const op = { type: 'send', actor, id, event, nowMs: node.wallMs() } as const;
      if (!types.has(actor)) throw new Error(`there is no actor type "${actor}"`);
      if (typeof event?.type !== 'string' || event.type.startsWith('xstate.')) {
        throw new Error(`${JSON.stringify(event)} is no event of a client, such as { type: 'PAY' }`);
      }
      const fault = await node.actors.faultOf(actor, id, event);
      if (fault !== null) throw new Error(fault);
      const { outcome, index } = await node.request(op, JSON.stringify(event).length);
      if (outcome.type === 'send_ok' && index !== null) {
        // A copy, so that the caller cannot change the state of this node.
        return copyOf({ index, ...outcome.actor, emitted: outcome.emitted });
      }
      throw new Error(outcome.type === 'error' ? outcome.text : `unexpected outcome ${outcome.type}`);
    },
    stop: close,
  };
}
