// Starts a batch, prints its progress, and waits for the result. See examples/fan-out/README.md.
import { connect } from 'actorum/client';
import { toPromise } from 'xstate';
import type { batch } from './batch.ts';

const cluster = connect('http://127.0.0.1:7070');
const ref = await cluster.actor<typeof batch>('batch', crypto.randomUUID()).ref();

ref.on('progress', ({ file, percent }) => process.stdout.write(`${file}: ${percent}%\n`));
ref.send({ type: 'START', files: ['a.png', 'b.png', 'notes.txt'] });

for (const { file, ok } of await toPromise(ref))
  process.stdout.write(`${file} ${ok ? 'converted' : 'failed'}\n`);
cluster.close();
