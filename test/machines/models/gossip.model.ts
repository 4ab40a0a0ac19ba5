import assert from 'node:assert/strict';
import type { PackedItem } from '../../../machines/conflict-store/items.ts';
import {
  type GossipEffect,
  type GossipEvent,
  type GossipTimer,
  gossipMachine,
} from '../../../machines/gossip/gossip.machine.ts';
import type { Findings } from '../../../machines/gossip/messages.ts';
import { fraction, nextRandom } from '../../../machines/util/random.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof gossipMachine;
type ResponseEvent = Extract<GossipEvent, { type: 'step.replied' }>;

const item: PackedItem = ['l"x"', [1, 1]];
const NOTHING: Findings = { ranges: [], lists: [], items: [], wants: [], cut: false };
const DIVIDED: Findings = { ...NOTHING, ranges: [['', ['0123456789abcdef']]] };
const LISTED: Findings = { ...NOTHING, lists: [{ range: '', from: '', until: null, entries: [] }] };
const SHIPPED: Findings = { ...NOTHING, items: [item] };
const WANTED: Findings = { ...NOTHING, wants: ['l"x"'] };
const SHIPPED_IN_PART: Findings = { ...SHIPPED, cut: true };

const ALWAYS: readonly GossipEvent[] = [
  { type: 'start.timeout' },
  { type: 'peer.met' },
  { type: 'tick.timeout' },
  { type: 'reply.timeout' },
  { type: 'round.requested' },
  { type: 'items.changed', items: [item] },
  { type: 'step.asked', round: 7, step: 2, response: DIVIDED },
];

/**
 * @param rounds limits the rounds, and @param steps the steps of each, because the chart itself never ends
 */
function model(rounds: number, steps: number, findings: readonly Findings[]): Model<Machine> {
  return {
    machine: gossipMachine,
    inputs: [{ intervalMs: 100, startDelayMs: 500, replyTimeoutMs: 400, seed: 3 }],
    *events({ context: { round, step } }) {
      yield* ALWAYS.filter(
        ({ type }) => !['tick.timeout', 'round.requested'].includes(type) || round < rounds,
      );
      const answered = (
        at: number,
        of: number,
        response: Findings,
        received: number,
        cut: boolean,
      ): ResponseEvent => ({
        type: 'step.replied',
        round: of,
        step: at,
        response,
        received,
        cut,
      });
      yield answered(step, round, NOTHING, 0, false);
      yield answered(step + 1, round - 1, NOTHING, 0, false);
      for (const response of findings) {
        if ((step >= steps && response !== NOTHING) || (round >= rounds && response.cut)) continue;
        yield answered(step + 1, round, response, 0, false);
        if (round < rounds) yield answered(step + 1, round, response, 1, true);
        yield answered(step + 1, round, response, 1, false);
      }
    },
    serialize: ({ value, context: { round, step, cut, repaired } }) =>
      JSON.stringify([value, round, step, cut, repaired]),
  };
}

/** The state of the exchange with one peer. `TIMER` names the timer that runs in each. */
type Place = 'waiting' | 'handshaking' | 'idle' | 'comparing' | 'repairing';
const TIMER: { readonly [P in Place]: GossipTimer } = {
  waiting: 'start',
  handshaking: 'tick',
  idle: 'tick',
  comparing: 'reply',
  repairing: 'reply',
};

class Talk {
  place: Place = 'waiting';
  round = 0;
  step = 0;
  cut = false;
  repaired = false;
  #random: number;
  #waitMs: number;
  readonly #intervalMs: number;

  constructor(seed: number, intervalMs: number) {
    this.#random = seed;
    this.#intervalMs = intervalMs;
    this.#waitMs = intervalMs;
  }

  #draw(): void {
    this.#waitMs = this.#intervalMs * (0.75 + fraction(this.#random) / 2);
    this.#random = nextRandom(this.#random);
  }

  get waitMs(): number {
    return this.#waitMs;
  }

  /** Returns the expected effects of an event, without those on timers. */
  hear(event: GossipEvent): GossipEffect[] {
    const knows = this.place !== 'waiting' && this.place !== 'handshaking';
    switch (event.type) {
      case 'peer.met':
        return this.#rest();
      case 'start.timeout':
        if (this.place !== 'waiting') return [];
        this.place = 'handshaking';
        return [{ type: 'hello' }];
      case 'tick.timeout':
        if (this.place === 'idle') return this.#open();
        if (this.place !== 'handshaking') return [];
        this.#draw();
        return [{ type: 'hello' }];
      case 'round.requested':
        return this.place === 'idle' ? this.#open() : [];
      case 'reply.timeout':
        return this.place === 'comparing' || this.place === 'repairing' ? this.#rest() : [];
      case 'items.changed':
        return knows ? [{ type: 'push', items: event.items }] : [];
      case 'step.asked': {
        if (!knows) return [];
        if (this.place === 'idle') this.#draw();
        const { round, step, response } = event;
        return [{ type: 'respond', round, step: step + 1, findings: response }];
      }
      case 'step.replied':
        return this.#hearAnswer(event);
    }
  }

  #hearAnswer({ round, step, response, received, cut }: ResponseEvent): GossipEffect[] {
    if (this.place !== 'comparing' && this.place !== 'repairing') return [];
    if (round !== this.round || step !== this.step + 1) return [];
    this.cut ||= cut || response.cut;
    this.repaired ||= received > 0 || response.items.length > 0;
    const asks = response.ranges.length + response.lists.length > 0;
    if (asks || response.items.length + response.wants.length > 0) {
      this.step += 2;
      if (!asks) this.place = 'repairing';
      return [{ type: 'ask', round, step: this.step, findings: response }];
    }
    const ended = { type: 'ended', cut: this.cut } as const;
    const rest = this.cut && this.repaired ? this.#open() : this.#rest();
    return [ended, { type: 'tell' }, ...rest];
  }

  #open(): GossipEffect[] {
    Object.assign(this, { place: 'comparing', round: this.round + 1, step: 0, cut: false, repaired: false });
    return [{ type: 'open', round: this.round }];
  }

  #rest(): GossipEffect[] {
    this.place = 'idle';
    this.#draw();
    return [];
  }
}

const reference: Reference<Machine> = ({ intervalMs, startDelayMs, replyTimeoutMs, seed }) => {
  const talk = new Talk(seed, intervalMs);
  let running: GossipTimer | null = 'start';
  return ({ event, after, effects }) => {
    const before = talk.place;
    const said = talk.hear(event);
    for (const effect of effects) {
      if (effect.type === 'timer.clear') {
        assert.equal(running, effect.timer);
        running = null;
      } else if (effect.type === 'timer.set') {
        const ms = { start: startDelayMs, tick: talk.waitMs, reply: replyTimeoutMs }[effect.timer];
        assert.deepEqual([effect.timer, effect.ms], [TIMER[talk.place], ms]);
        running = effect.timer;
      }
    }
    assert.deepEqual(
      effects.filter(({ type }) => !type.startsWith('timer')),
      said,
    );
    assert.equal(running, TIMER[talk.place]);
    // The timer starts again whenever the exchange proceeds, and when the peer asks an idle node.
    const movedOn = talk.place !== before || said.some(({ type }) => type === 'ask' || type === 'open');
    const isAsked = before === 'idle' && event.type === 'step.asked';
    if (movedOn || isAsked) assert.ok(effects.some(({ type }) => type === 'timer.set'));
    const cleared = effects.flatMap((effect) => (effect.type === 'timer.clear' ? [effect.timer] : []));
    if (talk.place !== before) assert.deepEqual(cleared, [TIMER[before]]);
    const { round, step, cut, repaired } = after.context;
    const state = typeof after.value === 'string' ? after.value : after.value.acquainted;
    assert.equal(state, talk.place);
    assert.equal(round, talk.round);
    if (talk.place === 'comparing' || talk.place === 'repairing') {
      assert.deepEqual([step, cut, repaired], [talk.step, talk.cut, talk.repaired]);
    }
  };
};

const FINDINGS = [NOTHING, DIVIDED, LISTED, SHIPPED, WANTED, SHIPPED_IN_PART];

export const gossipTests = chartTests<Machine>({
  machine: gossipMachine,
  worlds: [{ model: model(2, 2, FINDINGS), states: 22 }],
  walks: [{ model: model(1000, 1000, FINDINGS), seed: 1, count: 60, steps: 40 }],
  reference,
  harmless: {
    'waiting entry: without setStartTimer':
      'a reference checks only the steps after the start, and test/core/replica/gossip/gossip.property.test.ts notices this mutant',
  },
});
