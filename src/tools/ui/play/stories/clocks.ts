import { valuesOf } from '../node-contents.ts';
import type { PlaySession } from '../session.ts';
import { all, type Fact, holds, noted, waited } from './facts.ts';
import type { Story } from './story.ts';

const THREE = 'n1 n2 n3';

/** By this time after its "ok", a write has reached all nodes. */
const SPREAD_MS = 300;

/** The "ok" of each write, with the events of all writes before it began. */
function listConfirmed({ run }: PlaySession) {
  const writes = run.clients.recorder.events.filter(({ f }) => f === 'write');
  return writes
    .filter(({ type }) => type === 'ok')
    .map((ok) => {
      const began = writes.findIndex(({ value }) => value === ok.value);
      return { ok, invocation: writes[began]!, earlier: writes.slice(0, began) };
    });
}

type Confirmed = ReturnType<typeof listConfirmed>[number];

/** Every node holds a value that was confirmed before this write began. */
function isLost({ hosts }: PlaySession, { earlier }: Confirmed): boolean {
  return hosts.every((host) =>
    earlier.some(({ type, value }) => type === 'ok' && String(value) === valuesOf(host)[0]?.text),
  );
}

/** The confirmed writes at nodes whose clocks were behind. */
function listSlowWrites(session: PlaySession): Confirmed[] {
  const isSlow = (node = '', ms: number) =>
    (session.options.moves?.findLast(
      ({ verb, nodes, atMs }) => atMs <= ms && (verb === 'repair' || (verb === 'clock' && nodes[0] === node)),
    )?.amount ?? 0) < 0;
  return listConfirmed(session).filter(
    ({ ok, invocation: { node, timeMs } }) => isSlow(node, timeMs) || isSlow(node, ok.timeMs),
  );
}

const hasLostLatest: Fact = (session) => listConfirmed(session).some((write) => isLost(session, write));

/** Last-writer-wins against version vectors: see docs/clocks.md. */
export const clocks: Story = {
  id: 'clocks',
  name: 'Fast clock',
  title: 'Two writes and a fast clock',
  options: 'seed=1&workload=lww-kv&mode=lww&nodes=3',
  opens: waited(50),
  scenes: [
    {
      text: 'This store has no leader. Any node accepts a write, stamps it with its own clock, and passes it on. The latest timestamp wins.',
      moves: ['write:n3'],
      until: all(holds(THREE, '1'), noted('write 1: ok')),
    },
    {
      text: 'We set the clock of n1 five seconds ahead. The client writes 2 there. This write gets a timestamp from the future.',
      moves: ['clock:n1:5000', 'write:n1'],
      until: all(holds(THREE, '2'), noted('write 2: ok')),
    },
    {
      text: 'Then the client writes 3 at n2, and gets an “ok”. But its timestamp looks older, so every node keeps 2. The latest write is lost, without any error.',
      moves: ['write:n2'],
      until: all(hasLostLatest, waited(150)),
    },
    {
      text: 'We begin again with version vectors. They ignore clocks, and record which writes a writer had seen. n1 is ahead again, and takes write 1.',
      anew: true,
      options: 'mode=vv',
      moves: ['clock:n1:5000', 'write:n1'],
      until: all(holds(THREE, '1'), noted('write 1: ok')),
    },
    {
      text: 'Another client writes 2 at n2, without having seen 1. Neither write replaces the other, so the nodes keep both.',
      options: 'mode=vv',
      moves: ['write:n2'],
      until: all(holds(THREE, '1 2'), noted('write 2: ok')),
    },
    {
      text: 'A reader gets both values, and must decide between them. That is more work, but no write is lost.',
      options: 'mode=vv',
      moves: ['read:n3'],
      until: noted('read: ['),
    },
  ],
  question: {
    text: 'Back to timestamps, with all clocks correct. Can a slow clock lose a write, too?',
    hint: 'Select n2, set its clock back, and write there.',
    back: 0,
    waitsFor: 'write',
    forbids: ({ verb, amount }) => verb === 'kill' || (verb === 'clock' && amount! > 0),
    isSolved: (session) => listSlowWrites(session).some((write) => isLost(session, write)),
    // The reader has followed the hint, but the old value is too old, or the node has stamped a later write itself.
    isMissed: (session) => listSlowWrites(session).some(({ ok }) => ok.timeMs + SPREAD_MS < session.nowMs),
    solution: ['clock:n2:-5000', 'write:n2'],
    answer:
      'Yes. The new write looks older than the one that it should replace. Any difference between clocks can lose a write.',
  },
};
