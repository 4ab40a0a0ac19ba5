import assert from 'node:assert/strict';
import type { RaftInput } from '../../../machines/raft/context.ts';
import type { RaftEffect, TimerName } from '../../../machines/raft/events.ts';
import type { raftMachine } from '../../../machines/raft/raft.machine.ts';
import type { Reference } from '../../../src/tools/paths/index.ts';
import { takingCheckpoints } from './raft.checkpoints.ts';
import { ReferenceDisk } from './raft.disk.ts';
import { entriesBetween, isGranted, type Part, partAfter, partOf, votes } from './raft.parts.ts';
import { RULES, type Seen } from './raft.rules.ts';

/**
 * The rules of Raft for one node, independent of the chart. `raft.parts.ts` has the roles, `raft.rules.ts`
 * the rules for a single step, and this file the rules that depend on earlier steps.
 */
export const raftReference: Reference<typeof raftMachine> = (input, first) => {
  assert.equal(partOf(first.snapshot), 'follower.waiting');
  const rules = [
    ...RULES,
    writing(input),
    applying(input),
    takingCheckpoints(input),
    waiting(first.effects),
    telling(),
  ];
  return (observed) => {
    const to = partOf(observed.after);
    const expected = partAfter(observed.before, observed.event, observed.after.context);
    if (to !== expected)
      assert.fail(
        `${JSON.stringify(observed.event)} leads from ${partOf(observed.before)} to ${to}, not to ${expected}`,
      );
    const seen = { ...observed, from: partOf(observed.before), to };
    for (const rule of rules) obey(rule, seen);
  };
};

/** Runs a rule, and adds its name to the error. */
function obey(rule: Remembering, seen: Seen): void {
  try {
    rule(seen);
  } catch (cause) {
    throw new Error(`${rule.name}: ${cause instanceof Error ? cause.message : cause}`, { cause });
  }
}

type Remembering = (seen: Seen) => void;

/** Paper figure 2, "updated on stable storage before responding": a message relies only on durable data. */
function writing(input: RaftInput): Remembering {
  const disk = new ReferenceDisk(input.restored);
  return function writesBeforeItSends({ effects, after, to }) {
    for (const effect of effects) {
      if (effect.type === 'send') isDurable(effect, disk, input.id);
      else disk.write(effect);
    }
    const { term, votedFor, log, ownLog, snapshots } = after.context;
    // Between turns, only a leader may have entries that are not written yet.
    const written = to.startsWith('leader') ? ownLog.writtenIndex : log.length;
    assert.deepEqual(
      [disk.term, disk.votedFor, disk.base, disk.lastIndex],
      [term, votedFor, log.base, written],
    );
    assert.ok(disk.entries.every((entry, i) => entry === log.entries[i]));
    if (disk.installed !== null) assert.ok(disk.installed <= (snapshots.checkpoint?.index ?? 0));
  };
}

function isDurable(
  { to, message }: Extract<RaftEffect, { type: 'send' }>,
  disk: ReferenceDisk,
  id: string,
): void {
  assert.equal(message.term, disk.term);
  if (message.type === 'vote.response' && message.granted) assert.equal(disk.votedFor, to);
  if (message.type === 'vote.request') assert.equal(disk.votedFor, id);
  if (message.type === 'append.response' && message.success) assert.ok(disk.lastIndex >= message.index);
  if (message.type === 'snapshot.response') {
    if (message.done) assert.ok(disk.lastIndex >= message.index);
    else if (message.next !== null)
      assert.deepEqual([disk.staged?.index, disk.staged?.after], [message.index, message.next]);
  }
}

/** Every index up to the commit index is applied once and in order, from entries or from a snapshot. */
function applying({ restored }: RaftInput): Remembering {
  let applied = restored?.checkpoint?.index ?? 0;
  return function appliesInOrder({ effects, after: { context } }) {
    for (const effect of effects) {
      if (effect.type === 'checkpoint') assert.equal(effect.checkpoint.index, applied);
      if (effect.type === 'state.restore') {
        assert.ok(effect.checkpoint.index > applied, 'the state never becomes older');
        applied = effect.checkpoint.index;
      }
      if (effect.type !== 'apply') continue;
      assert.equal(effect.firstIndex, applied + 1);
      const last = applied + effect.entries.length;
      assert.deepEqual(effect.entries, entriesBetween(context, applied + 1, last));
      applied = last;
    }
    assert.equal(applied, context.commitIndex);
  };
}

/**
 * The timers that run in each role, apart from the batch timer. Without the right timer, a node would wait
 * for ever.
 */
export function timersOf(part: Part): readonly TimerName[] {
  if (part === 'leader.transferring') return ['heartbeat', 'quorum', 'transfer'];
  return part.startsWith('leader') ? ['heartbeat', 'quorum'] : ['election'];
}

function waiting(first: readonly RaftEffect[]): Remembering {
  const running = new Set<TimerName>();
  const follow = (effects: readonly RaftEffect[]) => {
    for (const effect of effects) {
      if (effect.type === 'timer.set') running.add(effect.timer);
      if (effect.type === 'timer.clear') running.delete(effect.timer);
    }
  };
  follow(first);
  return function waitsForSomething(seen) {
    const { event, after, effects, from, to } = seen;
    if (event.type.endsWith('.timeout')) running.delete(event.type.replace('.timeout', '') as TimerName);
    follow(effects);
    const awaited = timersOf(to);
    const others = [...running].filter((timer) => timer !== 'batch');
    // A node without a vote may wait without a timeout.
    if (votes(after.context)) assert.deepEqual(others.sort(), awaited);
    else assert.ok(others.every((timer) => awaited.includes(timer)));
    const set = effects.flatMap((effect) => (effect.type === 'timer.set' ? [effect.timer] : []));
    const leads = from.startsWith('leader') && to.startsWith('leader');
    const waits = after.context.peers.some((peer) => after.context.progress[peer]?.due === 'soon');
    if (waits) assert.ok(running.has('batch'), 'a timer runs while a follower lacks entries');
    if (!leads) assert.ok(!running.has('batch'), 'only a leader sends entries');
    assert.deepEqual(set, [...new Set(set)], 'no timer is set twice');
    if (beginsAnew(seen)) {
      assert.ok(effects.some((effect) => effect.type === 'timer.set' && effect.timer === 'election'));
    }
  };
}

/** Paper 5.2: a message of the leader, a granted vote and a new campaign restart the election timeout. */
function beginsAnew({ before, event, from, to }: Seen): boolean {
  if (to.startsWith('leader')) return false;
  if (event.type === 'append.request' || event.type === 'snapshot.request' || from !== to) return true;
  return (
    event.type === 'vote.request' && from === 'follower.waiting' && isGranted(from, before.context, event)
  );
}

/**
 * The node forwards requests to the leader, so each change of the leader is reported at once, and only once.
 */
function telling(): Remembering {
  let told: { leader: string | null; term: number } = { leader: null, term: 0 };
  return function tellsWhoLeads({ effects, after: { context } }) {
    for (const effect of effects) {
      if (effect.type !== 'leader.changed') continue;
      assert.notDeepEqual(
        [effect.leader, effect.term],
        [told.leader, told.term],
        'no leader is reported twice',
      );
      told = effect;
    }
    assert.equal(told.leader, context.leader);
    if (told.leader !== null) assert.equal(told.term, context.term);
  };
}
