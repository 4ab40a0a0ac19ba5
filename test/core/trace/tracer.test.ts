import * as fc from 'fast-check';
import { Subject } from 'rxjs';
import { describe, expect, it, vi } from 'vitest';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { type ActorStep, ChartActor, emit } from '../../../src/core/runtime/chart-actor.ts';
import { createStepper } from '../../../src/core/runtime/step.ts';
import { boundedFields } from '../../../src/core/trace/bound.ts';
import type { StepRecord, TraceRecord } from '../../../src/core/trace/format.ts';
import { Tracer } from '../../../src/core/trace/tracer.ts';
import { apply, emptyWorld } from '../../../src/core/trace/world.ts';

const stepper = createStepper(raftMachine);
const EVENTS = [
  { type: 'election.timeout' },
  { type: 'heartbeat.timeout' },
  { type: 'quorum.timeout' },
  { type: 'turn.ended' },
  { type: 'transfer.requested', to: 'n2' },
] as const;

/** A raft actor with a tracer. `takes` returns false for records that are dropped. */
function watched(takes: (count: number) => boolean = () => true) {
  const steps = new Subject<ActorStep>();
  const records: TraceRecord[] = [];
  let count = 0;
  const tracer = new Tracer(
    (record) => {
      count += 1;
      const taken = takes(count);
      if (taken) records.push(record);
      return taken;
    },
    () => count,
  );
  steps.subscribe((step) => tracer.step('n1', step));
  const actor = new ChartActor('raft', stepper, steps);
  actor.start({ id: 'n1', voters: ['n1', 'n2', 'n3'], seed: 4 });
  return { actor, records, tracer };
}

describe('a tracer', () => {
  it('writes the whole context once, and then only changes', () => {
    const { actor, records } = watched();
    emit(actor.inbox, { type: 'election.timeout' });
    emit(actor.inbox, { type: 'turn.ended' });
    const [first, second, third] = records as StepRecord[];
    expect(Object.keys(first?.context ?? {})).toContain('settings');
    expect(first).toMatchObject({ event: { type: 'started' }, state: { follower: 'waiting' } });
    expect(second).not.toHaveProperty('context');
    expect(Object.keys(second?.changed ?? {})).not.toContain('settings');
    expect(second?.effects?.map(({ type }) => type)).toContain('send');
    expect(third?.state).toEqual({ candidate: 'preVote' });
  });

  it('lets a reader reconstruct every later context, whichever records are dropped', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.constantFrom(...EVENTS), { maxLength: 30 }),
        fc.array(fc.boolean(), { maxLength: 40 }),
        (events, drops) => {
          const { actor, records } = watched((count) => drops[count] !== true);
          const world = emptyWorld(['n1']);
          let read = 0;
          for (const event of events) {
            const before = records.length;
            emit(actor.inbox, event);
            while (read < records.length) {
              apply(world, records[read]!);
              read += 1;
            }
            if (records.length === before) continue;
            const traced = world.nodes.get('n1')?.actors.get('raft');
            expect(traced?.state).toEqual(actor.snapshot.value);
            expect(traced?.context).toEqual(boundedFields(actor.snapshot.context));
          }
        },
      ),
    );
  });

  it('gets no steps of an actor without subscribers, and all steps when there is one', () => {
    const steps = new Subject<ActorStep>();
    const tell = vi.spyOn(steps, 'next');
    const actor = new ChartActor('raft', stepper, steps);
    actor.start({ id: 'n1', voters: ['n1', 'n2', 'n3'], seed: 1 });
    emit(actor.inbox, { type: 'election.timeout' });
    expect(tell).not.toHaveBeenCalled();
    const seen: ActorStep[] = [];
    steps.subscribe((step) => seen.push(step));
    emit(actor.inbox, { type: 'turn.ended' });
    expect(seen).toMatchObject([
      { actor: 'raft', chart: 'raft', event: { type: 'turn.ended' }, before: null },
    ]);
  });

  it('numbers messages, so that their outcome refers to them', () => {
    const { records, tracer } = watched();
    const [a, b] = [tracer.sent('n1', 'n2', { type: 'x' }), tracer.sent('n1', 'n3', { type: 'y' })];
    tracer.received(b);
    tracer.received(b);
    tracer.lost(a, 'partition');
    tracer.heard('n2', 'n1', { type: 'z' });
    expect(records.slice(1).map((record) => ('id' in record ? [record.kind, record.id] : record))).toEqual([
      ['send', 1],
      ['send', 2],
      ['receive', 2],
      ['receive', 2],
      ['lost', 1],
      ['receive', 3],
    ]);
  });
});
