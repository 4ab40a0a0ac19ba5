import assert from 'node:assert/strict';
import type { RaftContext } from '../../../machines/raft/context.ts';
import type { RaftEffect, SnapshotRequest } from '../../../machines/raft/events.ts';
import { askedRound, termOf } from './raft.parts.ts';
import type { Seen } from './raft.rules.ts';

/** The rules of section 7 and figure 13 of the paper for any single step of one node. */
export const SNAPSHOT_RULES: readonly ((seen: Seen) => void)[] = [
  receivesSnapshots,
  sendsSnapshots,
  learnsFromChunks,
  endsSnapshots,
];

/** The expected result of a received chunk. */
type Receipt = {
  /** The chunk has to be stored. */
  readonly kept: boolean;
  /** The whole snapshot is stored, or is not needed. */
  readonly done: boolean;
  /** The last key of this snapshot that is stored after this chunk. */
  readonly next: string | null;
};

/**
 * Figure 13 for the follower: it stores the next chunk, and answers any other one with the position of the
 * next.
 */
export function receiptOf(context: RaftContext, event: SnapshotRequest): Receipt {
  const { checkpoint, after, next } = event;
  const { index, term } = checkpoint;
  const { commitIndex, snapshots } = context;
  const { incoming } = snapshots;
  if (index <= commitIndex || termOf(context, index) === term) return { kept: false, done: true, next: null };
  const isSame =
    incoming !== null &&
    incoming.index === index &&
    incoming.term === term &&
    incoming.leaderTerm === context.term;
  const here = isSame ? incoming.after : null;
  const isOutdated =
    incoming !== null && !isSame && index <= incoming.index && context.term <= incoming.leaderTerm;
  const mustWait = next === null && snapshots.checkpointing !== null;
  if (after !== here || isOutdated || mustWait) return { kept: false, done: false, next: here };
  return { kept: true, done: next === null, next };
}

export function answerToChunk(context: RaftContext, event: SnapshotRequest, term: number): unknown {
  const { done, next } = receiptOf(context, event);
  const { index, term: snapshotTerm } = event.checkpoint;
  const response = { type: 'snapshot.response', term, index, snapshotTerm, done, round: event.round };
  return { to: event.from, ...response, next: done ? null : next };
}

/**
 * Figure 13, 2 to 8: chunks are stored until the last one arrives. Then the snapshot replaces the log and the
 * state.
 */
function receivesSnapshots({ before, event, after, effects, from }: Seen): void {
  const types = ['snapshot.stage', 'snapshot.install', 'snapshot.abandon', 'state.restore'];
  const done = effects.filter(({ type }) => types.includes(type));
  if (event.type !== 'snapshot.request') {
    const abandons = event.type === 'turn.ended' && !from.startsWith('leader') && isUseless(before.context);
    assert.deepEqual(done, abandons ? [{ type: 'snapshot.abandon' }] : []);
    return assert.equal(
      after.context.snapshots.incoming,
      abandons ? null : before.context.snapshots.incoming,
    );
  }
  const { checkpoint, after: key, items, next } = event;
  const receipt = receiptOf(before.context, event);
  const expected: unknown[] = [];
  if (receipt.kept) expected.push({ type: 'snapshot.stage', checkpoint, after: key, items, next });
  if (receipt.kept && receipt.done) {
    expected.push({ type: 'snapshot.install', checkpoint }, { type: 'state.restore', checkpoint });
  }
  assert.deepEqual(done, expected);
  const { snapshots, log, membership, memberships } = after.context;
  const { incoming } = snapshots;
  const { index, term } = checkpoint;
  if (receipt.kept && receipt.done) {
    assert.deepEqual([log.base, log.length], [{ index, term }, index]);
    assert.deepEqual([membership, memberships], [checkpoint.membership, [{ index, membership }]]);
    assert.deepEqual(snapshots.checkpoint, checkpoint);
    return assert.equal(incoming, null);
  }
  assert.equal(log, before.context.log);
  if (receipt.kept) {
    return assert.deepEqual(incoming, { index, term, after: next, leaderTerm: after.context.term });
  }
  assert.equal(incoming, before.context.snapshots.incoming);
}

/**
 * docs/raft.md#snapshots: a node with a log drops the chunks of an earlier term, and those of a snapshot that it does
 * not need.
 */
function isUseless(context: RaftContext): boolean {
  const { incoming } = context.snapshots;
  if (incoming === null || context.log.length === 0) return false;
  const { index, term, leaderTerm } = incoming;
  return leaderTerm !== context.term || index <= context.commitIndex || termOf(context, index) === term;
}

/** Section 7: a follower that needs truncated entries gets the leader's checkpoint, one chunk at a time. */
function sendsSnapshots({ before, event, after, effects, from, to: part }: Seen): void {
  const chunks = effects.filter((effect) => effect.type === 'snapshot.send');
  if (!from.startsWith('leader') || event.type !== 'turn.ended') return assert.deepEqual(chunks, []);
  const { log, term } = after.context;
  const { checkpoint } = after.context.snapshots;
  // A leader that steps down in this turn has already cleared the state of its leadership.
  const isLast = !part.startsWith('leader');
  const { reads } = isLast ? before.context : after.context;
  const round = askedRound(before.context.reads, reads);
  const expected: RaftEffect[] = [];
  for (const to of before.context.peers.filter((peer) => after.context.peers.includes(peer))) {
    const known = before.context.progress[to];
    if (known === undefined || !known.active || known.next > log.base.index) continue;
    const { snapshot } = known;
    const isCurrent = snapshot !== null && snapshot.checkpoint.index >= log.base.index;
    if (isCurrent && known.paused && known.due !== 'now') continue;
    const offer = isCurrent ? snapshot.checkpoint : checkpoint;
    assert.ok(offer !== null && offer.index >= log.base.index, 'a checkpoint contains the truncated entries');
    const key = isCurrent ? snapshot.after : null;
    expected.push({ type: 'snapshot.send', to, term, round, checkpoint: offer, after: key });
    if (isLast) continue;
    const is = after.context.progress[to];
    assert.deepEqual(
      [is?.state, is?.paused, is?.snapshot],
      ['snapshot', true, { checkpoint: offer, after: key }],
    );
  }
  assert.deepEqual(chunks, expected);
}

/**
 * Responses to chunks: the follower names the next chunk. A repeated response, or one about another snapshot,
 * causes no message.
 */
function learnsFromChunks({ before, event, after, from }: Seen): void {
  if (!from.startsWith('leader')) return;
  if (event.type === 'snapshot.unavailable') {
    const known = before.context.progress[event.to]?.snapshot;
    if (!known) return;
    const { checkpoint } = after.context.snapshots;
    const is = after.context.progress[event.to];
    assert.equal(is?.paused, checkpoint?.index === known.checkpoint.index);
    return assert.deepEqual(is.snapshot, { checkpoint, after: null });
  }
  if (event.type !== 'snapshot.response') return;
  const [was, is] = [before.context.progress[event.from], after.context.progress[event.from]];
  if (was === undefined || is === undefined) return;
  assert.equal(is.ackedRound, Math.max(was.ackedRound, event.round));
  if (event.done) {
    assert.equal(is.match, Math.max(was.match, event.index));
    return assert.ok(is.next > is.match);
  }
  assert.equal(is.match, was.match);
  const { snapshot } = was;
  const { index, snapshotTerm, next } = event;
  const isNew =
    snapshot !== null &&
    snapshot.checkpoint.index === index &&
    snapshot.checkpoint.term === snapshotTerm &&
    snapshot.after !== next;
  assert.deepEqual(is.snapshot, isNew ? { checkpoint: snapshot.checkpoint, after: next } : snapshot);
  assert.equal(is.paused, was.paused && !isNew);
}

/**
 * The replica gets one `snapshot.end` when a follower needs no more chunks, because it keeps the checkpoint open
 * until then.
 */
function endsSnapshots({ before, event, after, effects }: Seen): void {
  const ended = effects.flatMap((effect) => (effect.type === 'snapshot.end' ? [effect.to] : []));
  const [was, is] = [before.context.progress, after.context.progress];
  const begun = effects.flatMap((effect) => (effect.type === 'snapshot.send' ? [effect.to] : []));
  const sending = Object.keys(was).filter((peer) => was[peer]?.snapshot || begun.includes(peer));
  const expected = sending.filter((peer) => !is[peer]?.snapshot);
  assert.deepEqual([...ended].sort(), expected.sort());
  if (event.type !== 'quorum.timeout') return;
  for (const peer of Object.keys(is)) {
    const { active = false, grace = 0, match = 0, snapshot = null } = was[peer] ?? {};
    const isBehind = match < (before.context.snapshots.checkpoint?.index ?? 0);
    const renewed = isBehind ? before.context.settings.graceChecks : 0;
    assert.equal(is[peer]?.grace, active ? renewed : Math.max(0, grace - 1));
    assert.equal(
      is[peer]?.snapshot,
      active || grace > 1 ? snapshot : null,
      'a follower that stays silent loses its snapshot',
    );
  }
}
