import { expect, it } from 'vitest';
import type { TraceHeader } from '../../../src/core/trace/format.ts';
import { NodeRecording } from '../../../src/server/console/node-recording.ts';
import { latestArrows } from '../../../src/tools/ui/inspect/page/arrows.ts';
import { headlineOf } from '../../../src/tools/ui/inspect/page/headline.ts';

const voters = ['n1', 'n2', 'n3'];

function attached(): NodeRecording {
  const recording = new NodeRecording('n1');
  recording.begin({ ran: 'serve', nodes: voters, time: 'real' } as unknown as TraceHeader);
  const step = {
    kind: 'step',
    t: 1,
    node: 'n1',
    actor: 'raft',
    chart: 'raft',
    event: { type: 'turn.ended' },
  } as const;
  recording.append({ ...step, state: { leader: 'serving' }, context: { term: 4, commitIndex: 2 } });
  recording.showMembers({ leader: 'n1', voters, learners: [], unreachable: ['n3'] });
  return recording;
}

it('shows the other nodes as its own node knows them, and reports no election when it attaches', () => {
  const recording = attached();
  expect(headlineOf(recording.world)).toBe('n1 leads term 4; n3 is down.');
  expect(recording.picture.news.map(({ text }) => text)).toEqual(['n3 does not respond to n1']);
  recording.showMembers({ leader: 'n1', voters, learners: [], unreachable: ['n2', 'n3'] });
  recording.finish();
  expect(headlineOf(recording.world)).toBe('No node is running; n1, n2 and n3 are down.');
});

it('draws appends with entries and their responses, and heartbeats only on request', () => {
  const recording = attached();
  for (const [t, entries] of [
    [2, []],
    [4, [{ term: 4 }]],
    [6, []],
  ] as const) {
    recording.append({
      kind: 'send',
      t,
      id: t,
      from: 'n1',
      to: 'n2',
      body: { type: 'append.request', entries },
    });
    recording.append({
      kind: 'receive',
      t: t + 1,
      id: t + 1,
      from: 'n2',
      to: 'n1',
      body: { type: 'append.response' },
    });
  }
  const drawn = (withHeartbeats: boolean) =>
    latestArrows(recording.picture, 9, 10, withHeartbeats).map(({ id }) => id);
  expect(drawn(false)).toEqual([4, 5]);
  expect(drawn(true)).toEqual([2, 3, 4, 5, 6, 7]);
});
