/** A protocol's node is ended at random moments, while its messages wait for the disk and its calls for replies. */
import * as fc from 'fast-check';
import { Subject } from 'rxjs';
import { expect, it } from 'vitest';
import { assign, createMachine, raise, spawnChild } from 'xstate';
import type { JsonEvent } from '../../../../machines/operations.ts';
import { protocol, rpc, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import { type CoreParts, ProtocolReplica } from '../../../../src/core/maelstrom/protocol/replica.ts';
import type { DiskWrite } from '../../../../src/core/runtime/ports.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { Schedule, simulatedTimers } from '../../../../src/tools/simulator/schedule.ts';
import { LateDisk } from '../../../support/late-disk.ts';

/** Asks n2 to echo a tag, and reports both tags. */
const caller = createMachine({
  context: ({ input }) => ({ tag: input as number }),
  initial: 'calling',
  states: {
    calling: {
      invoke: {
        src: rpc,
        input: ({ context }) => ({ dest: 'n2', body: { type: 'echo', tag: context.tag } }),
        onDone: {
          target: 'done',
          actions: send('n2', ({ context, event }) => ({
            type: 'result',
            tag: context.tag,
            echoed: event.output?.tag,
          })),
        },
      },
    },
    done: { type: 'final' },
  },
});

const node = createMachine({
  context: ({ input }) => ({ count: Object(input).stored.count ?? 0 }),
  on: {
    add: {
      actions: [
        assign({ count: ({ context }) => context.count + 1 }),
        send('n2', ({ context }) => ({ type: 'counted', count: context.count })),
      ],
    },
    addLater: { actions: raise({ type: 'add' }, { delay: 10 }) },
    call: { actions: spawnChild(caller, { input: ({ event }: { event: JsonEvent }) => event.tag }) },
    throw: { actions: () => JSON.parse('') },
  },
});

class CountDisk extends LateDisk {
  readonly #counts: string[];

  constructor(storedCount: number) {
    super();
    this.#counts = [`${storedCount}`];
  }

  override write(write: DiskWrite): void {
    super.write(write);
    if (write.type === 'store') this.#counts.push(String(write.changes[0]?.[1]));
  }

  get durableCount(): number {
    return Number(this.#counts[this.durable]);
  }
}

/** One run of the node, from its start to its crash. */
class Incarnation {
  readonly disk: CountDisk;
  readonly replica: ProtocolReplica;
  readonly schedule = new Schedule();
  /** The messages that the chart has produced, and those that have left the node. */
  readonly produced: JsonEvent[] = [];
  readonly sent: JsonEvent[] = [];
  readonly errors: unknown[] = [];
  /** Whether the chart has thrown, or the disk has failed. */
  hasEnded = false;

  constructor(isDurable: boolean, storedCount: number, seeds: Prng) {
    this.disk = new CountDisk(storedCount);
    const ports = {
      nowMs: () => this.schedule.nowMs,
      wallMs: () => this.schedule.nowMs,
      timers: simulatedTimers(this.schedule, (run) => run()),
      wire: {
        send: (_src: string, _dest: string, body: JsonEvent) => {
          if (isDurable && body.type === 'counted')
            expect(body.count, 'a sent count is durable').toBeLessThanOrEqual(this.disk.durableCount);
          this.sent.push(body);
        },
      },
    };
    const restored = { store: { items: [['count', `${storedCount}`]] } };
    const storage = { disk: this.disk, restored, isDurable };
    this.replica = new ProtocolReplica(
      protocol({ node, workload: 'echo', durable: ['count'] }),
      {
        isStrict: true,
        isVirtual: true,
        drawSeed: () => Math.floor(seeds.fraction() * 2 ** 32),
        onStep: (_id, _cause, { sent }) => {
          expect(this.hasEnded, 'a node takes no step after its end').toBe(false);
          this.produced.push(...sent.map(({ body }) => body));
        },
        onError: (error) => {
          this.errors.push(error);
          this.hasEnded = true;
        },
      },
      ['n1', ['n1', 'n2'], storage, ports, {}, { steps: new Subject() }] as unknown as CoreParts,
    );
    this.replica.failures.subscribe(() => {
      this.hasEnded = true;
    });
    this.replica.start();
  }

  receive(body: JsonEvent): void {
    this.replica.deliver([{ type: 'raw', from: 'n2', body } as never]);
  }

  /** Ends the turn, and completes all syncs. */
  settle(): void {
    this.replica.endTurn();
    while (this.disk.syncs > 0) this.disk.complete();
  }
}

const action = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom('add', 'addLater', 'call', 'endTurn', 'sync', 'wait') },
  // A reply to the call with this number, which an earlier incarnation may have made.
  { weight: 2, arbitrary: fc.nat(20) },
  { weight: 1, arbitrary: fc.constantFrom('throw', 'throw', 'diskFailure') },
);
const life = fc.record({
  actions: fc.array(action, { maxLength: 20, size: 'max' }),
  end: fc.constantFrom('crash', 'settle', 'drain'),
});

it('a node sends only what is durable, and takes no reply to a call from before its restart', async () => {
  await fc.assert(
    fc.property(fc.boolean(), fc.nat(), fc.array(life, { maxLength: 4 }), (isDurable, seed, lives) => {
      const seeds = new Prng(seed);
      const earlierCalls: JsonEvent[] = [];
      let storedCount = 0;
      let lastTag = 0;
      for (const { actions, end } of lives) {
        const run = new Incarnation(isDurable, storedCount, seeds);
        const listCalls = () => [...earlierCalls, ...run.sent.filter(({ type }) => type === 'echo')];
        const repliedTags = new Set<unknown>();
        let throws = 0;
        for (const action of actions) {
          if (typeof action === 'number') {
            const call = listCalls()[action % listCalls().length];
            if (call === undefined) continue;
            if (!run.hasEnded && !earlierCalls.includes(call)) repliedTags.add(call.tag);
            run.receive({ type: 'echo_ok', in_reply_to: Number(call.msg_id), tag: Number(call.tag) });
          } else if (action === 'endTurn') run.replica.endTurn();
          else if (action === 'sync') run.disk.complete();
          else if (action === 'diskFailure') run.disk.fail();
          else if (action === 'wait') while (run.schedule.runNext(Number.POSITIVE_INFINITY));
          else {
            if (action === 'throw' && !run.hasEnded) throws += 1;
            run.receive({ type: action, tag: ++lastTag });
          }
        }
        let isDrained = false;
        if (end === 'drain') {
          run.replica.drain(() => {
            isDrained = true;
            if (!run.hasEnded) expect(run.sent, 'a drained node has sent everything').toEqual(run.produced);
          });
          run.receive({ type: 'throw' });
        }
        if (end !== 'crash') run.settle();

        expect(run.errors).toHaveLength(throws);
        if (end === 'drain' && !run.hasEnded) expect(isDrained).toBe(true);
        // Without a disk, no message depends on a write, so those from before a throw still leave.
        const sendsAll = end !== 'crash' && !(isDurable && run.hasEnded);
        expect(run.sent).toEqual(sendsAll ? run.produced : run.produced.slice(0, run.sent.length));
        const counts = run.produced.flatMap(({ count }) => count ?? []);
        expect(counts).toEqual(counts.map((_, index) => storedCount + index + 1));
        const results = run.produced.filter(({ type }) => type === 'result');
        expect(results).toEqual([...repliedTags].map((tag) => ({ type: 'result', tag, echoed: tag })));
        earlierCalls.push(...listCalls().slice(earlierCalls.length));
        storedCount = run.disk.durableCount;
      }
      expect(new Set(earlierCalls.map(({ msg_id }) => msg_id)).size).toBe(earlierCalls.length);
    }),
  );
});
