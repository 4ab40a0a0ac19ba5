import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { openNats } from '../src/transport/nats.ts';
import type { Tls } from '../src/transport/sockets.ts';
import { openTcp } from '../src/transport/tcp.ts';
import { percentilesOf } from '../src/util/percentiles.ts';
import { report, taskOf } from './child.ts';

export type TransportTask = {
  readonly way: 'bare socket' | 'TCP' | 'TLS' | 'NATS';
  /** The address of the node that sends every message back; null to be that node. */
  readonly echo: string | null;
  readonly tls: Tls | null;
  readonly nats: string;
  readonly forMs: number;
};
export type TransportFigures = { readonly p50Us: number; readonly p99Us: number; readonly perSecond: number };

/** As long as a heartbeat. */
const MESSAGE = `{"src":"n1","dest":"n2","body":{"type":"append.request","text":"${'x'.repeat(140)}"}}`;
const OPEN_MESSAGES = 256;

type Way = { readonly address: string; send(message: string): void };

async function open(task: TransportTask, take: (messages: readonly string[]) => void): Promise<Way> {
  const { way, echo, tls, nats } = task;
  if (way === 'bare socket') return bareSocket(echo, take);
  const [id, other] = echo === null ? ['n2', 'n1'] : ['n1', 'n2'];
  const common = {
    id,
    cluster: 'bench',
    onMessages: (lines: readonly { readonly text: string }[]) => take(lines.map(({ text }) => text)),
    onWarning: (text: string) => process.stderr.write(`${text}\n`),
  };
  const peers = echo === null ? {} : { n2: echo };
  const transport =
    way === 'NATS'
      ? openNats({ ...common, url: nats, tls: null })
      : await openTcp({ ...common, listen: '127.0.0.1:0', peers, tls: way === 'TLS' ? tls : null });
  return { address: transport.address, send: (message) => transport.send(other, message, true) };
}

/** What every transport on a socket has to do: one write for each message, and lines again at the other end. */
async function bareSocket(echo: string | null, take: (messages: readonly string[]) => void): Promise<Way> {
  let socket: Socket | null = null;
  const use = (opened: Socket) => {
    let rest = '';
    socket = opened.setNoDelay(true).setEncoding('latin1');
    socket.on('data', (text: string) => {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      take(lines);
    });
  };
  const send = (message: string) => socket?.write(`${message}\n`, 'latin1');
  if (echo !== null) {
    use(connect(Number(echo), '127.0.0.1'));
    return { address: '', send };
  }
  const server = createServer(use).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { address: String((server.address() as AddressInfo).port), send };
}

const task = taskOf<TransportTask>();
let onEcho = (_count: number): void => {};
const way = await open(task, (messages) => {
  if (task.echo !== null) onEcho(messages.length);
  else for (const message of messages) way.send(message);
});
if (task.echo === null) {
  process.stdout.write(`${way.address}\n`);
} else {
  await echoed();
  report(await measure(task.forMs));
  process.exit();
}

/** One message at a time, and then as many as possible. */
async function measure(forMs: number): Promise<TransportFigures> {
  const times: number[] = [];
  for (const endMs = performance.now() + forMs; performance.now() < endMs; ) {
    const startMs = performance.now();
    await echoed();
    times.push((performance.now() - startMs) * 1000);
  }
  let count = 0;
  onEcho = (arrived) => {
    count += arrived;
    for (let number = 0; number < arrived; number += 1) way.send(MESSAGE);
  };
  for (let number = 0; number < OPEN_MESSAGES; number += 1) way.send(MESSAGE);
  const startMs = performance.now();
  await new Promise((resolve) => setTimeout(resolve, forMs));
  // The first half of the measurements is for V8.
  const { p50, p99 } = percentilesOf(times.slice(times.length / 2)) ?? { p50: 0, p99: 0 };
  return { p50Us: p50, p99Us: p99, perSecond: (count / (performance.now() - startMs)) * 1000 };
}

/** Sends a message, again and again until the connection is open, and waits for its echo. */
function echoed(): Promise<void> {
  return new Promise((resolve) => {
    const again = setInterval(() => way.send(MESSAGE), 500);
    onEcho = () => {
      clearInterval(again);
      resolve();
    };
    way.send(MESSAGE);
  });
}
