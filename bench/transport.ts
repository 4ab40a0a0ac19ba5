// npm run bench:transport: what the ways between the nodes of `actorum serve` cost, beside a bare socket.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { numberOption } from '../src/util/usage.ts';
import { createAuthority } from '../test/support/certificates.ts';
import { hasNats, startNats } from '../test/support/nats-server.ts';
import { bundleOf, runBundle } from './bundle.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';
import type { TransportFigures, TransportTask } from './transport-child.ts';

const HELP = `Usage: npm run bench:transport -- [options]

Measures messages of 220 bytes between two processes on this machine: the time until the echo of one message arrives, and
how many make the round trip in a second when 256 are under way. The NATS server is a third process.

  --seconds N           each measurement (default 3)
  --repetitions N       (default 3)
  --json                JSON instead of the table
  -h, --help            this text
`;

const WAYS = ['bare socket', 'TCP', 'TLS', 'NATS'] as const;

type Options = { readonly seconds: number; readonly repetitions: number; readonly json: boolean };
type Row = TransportFigures & { readonly way: string };

function readOptions(argv: readonly string[]): Options | 'help' {
  const given = parseOptions('bench:transport', argv, {
    seconds: { type: 'string', default: '3' },
    repetitions: { type: 'string', default: '3' },
  });
  if (given.help) return 'help';
  return {
    seconds: numberOption('--seconds', given.seconds, { min: 0.1, max: 1000 }),
    repetitions: numberOption('--repetitions', given.repetitions, { min: 1, max: 1000, whole: true }),
    json: given.json,
  };
}

async function repeat({ seconds }: Options, dir: string): Promise<Row[]> {
  const bundle = await bundleOf('transport-child.ts', dir);
  const tls = createAuthority()('bench');
  const nats = hasNats ? await startNats() : null;
  const rows: Row[] = [];
  for (const way of WAYS) {
    if (way === 'NATS' && nats === null) continue;
    progress(way);
    const task: TransportTask = { way, echo: null, tls, nats: nats?.address ?? '', forMs: seconds * 1000 };
    const echo = spawn(process.execPath, [bundle, JSON.stringify(task)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const [address] = await once(echo.stdout, 'data');
    rows.push({
      way,
      ...(await runBundle<TransportFigures>(bundle, { ...task, echo: String(address).trim() })),
    });
    echo.kill();
  }
  await nats?.kill();
  return rows;
}

runScript({
  name: 'bench:transport',
  help: HELP,
  readOptions,
  repeat,
  tableOf: (rows: readonly Row[]) =>
    markdown(rows, [
      ['way', ({ way }) => way],
      ['round trip, median µs', ({ p50Us }) => Math.round(p50Us)],
      ['p99 µs', ({ p99Us }) => Math.round(p99Us)],
      ['round trips a second', ({ perSecond }) => Math.round(perSecond)],
    ]),
  subject: () => 'messages of 220 bytes between two processes',
});
