import { describe, expect, it } from 'vitest';
import {
  type Circumstances,
  checkLostWrites,
  type HistoryEvent,
  lossesIn,
} from '../../../src/tools/histories/index.ts';

/**
 * The history of one key in a conflict store. Every operation takes a millisecond, and clocks may be wrong.
 */
class Story {
  readonly events: HistoryEvent[] = [];
  readonly #offsetsMs: { readonly [node: string]: number };
  #process = 0;

  constructor(offsetsMs: { readonly [node: string]: number } = {}) {
    this.#offsetsMs = offsetsMs;
  }

  write(value: number, node: string, atMs: number, about: Partial<HistoryEvent> = {}): this {
    const ts = (atMs + (this.#offsetsMs[node] ?? 0)) / 1000;
    return this.#whole({ f: 'write', value, node, saw: [], ...about }, atMs, { ts });
  }

  /** A write without a reply to its client. */
  unanswered(value: number, node: string, atMs: number): this {
    return this.#whole({ f: 'write', value, node, saw: [] }, atMs, { type: 'info' });
  }

  read(f: 'read' | 'final_read', node: string, atMs: number, ...values: readonly number[]): this {
    return this.#whole({ f, node }, atMs, { value: values });
  }

  #whole(
    about: Pick<HistoryEvent, 'f'> & Partial<HistoryEvent>,
    atMs: number,
    end: Partial<HistoryEvent>,
  ): this {
    const process = this.#process;
    this.#process += 1;
    const common = { key: 1, process, ...about };
    this.#add({ ...common, type: 'invoke', timeMs: atMs });
    return this.#add({ ...common, type: 'ok', timeMs: atMs + 1, ...end });
  }

  #add(event: Omit<HistoryEvent, 'index'>): this {
    this.events.push({ index: this.events.length, ...event });
    return this;
  }
}

const always = { fromMs: 0, toMs: Number.POSITIVE_INFINITY };

function clocks(offsetsMs: { readonly [node: string]: number }): Circumstances {
  return { clocks: Object.entries(offsetsMs).map(([node, offsetMs]) => ({ node, offsetMs, ...always })) };
}

/** The texts of the losses in a history, in order. */
function told({ events }: Story, circumstances?: Circumstances): readonly string[] {
  const { losses } = checkLostWrites(events, { mode: 'lww', ...(circumstances && { circumstances }) });
  expect(lossesIn(events, circumstances).map(({ title }) => title)).toEqual(losses.slice(0, 5));
  return losses;
}

describe('a lost write', () => {
  it('is explained by the fast clock of the node whose older write replaced it, not by the final value', () => {
    const offsets = { n1: 500 };
    const story = new Story(offsets)
      .write(3, 'n1', 100)
      .write(5, 'n4', 158)
      .write(9, 'n2', 900, { saw: [3] });
    story.read('final_read', 'n2', 2000, 9);
    expect(told(story, clocks(offsets))).toEqual([
      "n4's write of 5 lost to the write of 3, which n1 had taken 58 ms earlier: n1's clock is 500 ms fast.",
    ]);
  });

  it('is explained by the slow clock, or by the difference between two clocks', () => {
    const why = (offsets: { readonly [node: string]: number }) => {
      const story = new Story(offsets)
        .write(3, 'n1', 100)
        .write(5, 'n2', 150)
        .read('final_read', 'n2', 2000, 3);
      return told(story, clocks(offsets))[0]?.split(': ')[1];
    };
    expect(why({ n2: -300 })).toBe("n2's clock is 300 ms slow.");
    expect(why({ n1: 500, n2: -300 })).toBe("n1's clock is 800 ms ahead of n2's.");
  });

  it('is not explained by clock offsets that are unknown or contradict the timestamps', () => {
    const story = new Story({ n1: 500 })
      .write(3, 'n1', 100)
      .write(5, 'n4', 158)
      .read('final_read', 'n2', 2000, 3);
    const measured = ': the timestamps of n1 were at least 499 ms ahead of those of n4.';
    expect(told(story)[0]).toContain(measured);
    expect(told(story, clocks({ n1: 90 }))[0]).toContain(measured);
    expect(told(story, clocks({ n4: -500, n1: 500 }))[0]).toContain(measured);
  });

  it('that a later write replaced is explained by a client that had not read it, or by a partition', () => {
    const story = new Story().write(5, 'n4', 100).write(7, 'n1', 140).write(8, 'n4', 160);
    story.read('final_read', 'n2', 2000, 8);
    const cut = (src: string, dest: string, toMs: number) => ({ src, dest, fromMs: 50, toMs });
    expect(told(story)).toContain(
      "n4's write of 5 lost to the write of 7, which n1 took 40 ms later: its client had not read 5.",
    );
    const apart =
      "n4's write of 5 lost to the write of 7, which n1 took 40 ms later: the network was cut between n4 and n1.";
    expect(told(story, { cuts: [cut('n4', 'n1', 300)] })).toContain(apart);
    // The partition ended before the later write, or a third node could forward the first one.
    expect(told(story, { cuts: [cut('n4', 'n1', 120)] })).not.toContain(apart);
    expect(told(story, { cuts: [cut('n4', 'n1', 300), cut('n1', 'n2', 300)] })).not.toContain(apart);
  });

  it('gets only an explanation that the history supports', () => {
    const story = new Story().write(5, 'n4', 100).unanswered(7, 'n1', 140).read('final_read', 'n2', 2000, 7);
    expect(told(story)).toEqual([
      "n4's write of 5 is gone, and the write of 7 at n1 is there instead. Its client got no reply, so its timestamp is not known.",
    ]);
  });

  it('is shown with the write that replaced it, and with a read of that write', () => {
    const story = new Story({ n1: 500 }).write(3, 'n1', 100).write(5, 'n4', 158).read('read', 'n4', 170, 3);
    const [found] = lossesIn(story.write(9, 'n1', 900).read('final_read', 'n2', 2000, 9).events);
    expect(found?.operations.map(({ invocation }) => invocation.index)).toEqual([0, 2, 4]);
    expect(found?.culprits.map(({ invocation }) => invocation.index)).toEqual([2]);
    expect(found?.text).toContain('Afterwards n4 returned [3].');
  });
});

describe('losses', () => {
  it('are counted by reason, and the texts begin with one of each', () => {
    const story = new Story({ n1: 500 });
    story.write(1, 'n2', 10).write(2, 'n2', 20).write(3, 'n1', 100).write(4, 'n3', 150);
    const { losses, lostTo, lost } = checkLostWrites(story.read('final_read', 'n2', 2000, 3).events, {
      mode: 'lww',
    });
    expect(lost).toBe(3);
    expect(lostTo).toEqual({ clock: 1, partition: 0, unread: 2, unknown: 0 });
    expect(losses.map((text) => text.slice(0, 15))).toEqual([
      "n3's write of 4",
      // A read returned the value that replaced this one.
      "n2's write of 2",
      "n2's write of 1",
    ]);
  });

  it('are empty if every write exists or was replaced by a client that had read it', () => {
    const story = new Story()
      .write(10, 'n1', 0)
      .write(11, 'n1', 10, { saw: [10] })
      .read('final_read', 'n1', 20, 11);
    expect(lossesIn(story.events)).toEqual([]);
  });
});
