import { describe, expect, it } from 'vitest';
import type { ProtocolDefinition } from '../../../../src/core/maelstrom/protocol/index.ts';
import { readNemesis } from '../../../../src/tools/faults/grammar.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import type { ProtocolBounds } from '../../../../src/tools/model-check/protocol/check.ts';
import { ManualRuns } from '../../../../src/tools/model-check/protocol/manual-run.ts';
import { drawProtocolOptions } from '../../../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../../../src/tools/simulator/protocol-run.ts';
import { summarizeProtocol } from '../../../../src/tools/simulator/read-options.ts';
import { MORE, SOAK } from '../../../support/more.ts';

/** The expected verdicts come from the sources that the protocols cite. If one differs, fix the tool or the chart. */

const textbook = await import(new URL('textbook/index.mjs', import.meta.url).href);

type Row = {
  readonly bounds: ProtocolBounds;
  /** Each classic mistake, with the property that it violates. Without one, all properties hold. */
  readonly flaws: { readonly [flaw: string]: string };
};

const TABLE: { readonly [name: string]: Row } = {
  lamportMutex: { bounds: {}, flaws: { 'links that reorder': 'mutual exclusion' } },
  ricartAgrawala: {
    bounds: {},
    flaws: {
      'a grant on a tie': 'mutual exclusion',
      'a deferral on a tie': 'both are served, unless a node crashes',
    },
  },
  alternatingBit: {
    // Without a bound, retransmissions pile up in the link.
    bounds: { nodes: 2, timeouts: 3 },
    flaws: {
      'links that reorder': 'a prefix has arrived',
      'no ack for a repeated frame': 'the text arrives',
    },
  },
  reliableBroadcast: { bounds: { crashes: 1 }, flaws: { 'no relay': 'agreement' } },
  uniformBroadcast: { bounds: { crashes: 1 }, flaws: { 'no wait for a majority': 'uniform agreement' } },
  causalBroadcast: { bounds: { crashes: 1 }, flaws: { 'only FIFO order': 'causal order' } },
  chandyLamport: {
    bounds: {},
    flaws: {
      'links that reorder': 'the snapshot has all coins',
      'no channel state': 'the snapshot has all coins',
    },
  },
  twoPhaseCommit: {
    bounds: { crashes: 1 },
    flaws: {
      'a coordinator that stays down': 'every running node decides',
      'no log': 'no node commits while another aborts',
    },
  },
  changRoberts: {
    bounds: { crashes: 1 },
    flaws: { 'every id forwarded': 'at most one leader', 'links that lose': 'n3 leads' },
  },
  bully: {
    bounds: { crashes: 1 },
    flaws: {
      'no timeout for the announcement': 'only the highest running node leads',
      'a claim that needs synchrony': 'at most one leader',
    },
  },
  benOr: { bounds: {}, flaws: { 'a decision on one proposal': 'agreement' } },
  abd: { bounds: {}, flaws: { 'no write-back': 'a later read is not older' } },
  observedRemoveSet: {
    bounds: { nodes: 2, crashes: 1 },
    flaws: { 'tombstones that stay local': 'convergence' },
  },
  fetchAndIncrement: { bounds: { nodes: 2, crashes: 1 }, flaws: { 'a plain write': 'tickets are distinct' } },
};

/** A simulation needs up to 200 runs for these, so the gate leaves them to `check`. */
const RARE = ['links that reorder', 'no ack for a repeated frame', 'no write-back'];
const PASSING_RUNS = SOAK ? 20 * MORE : 2;
const UNTIL_FOUND = 1000;

/** Returns the first failure of a campaign, with its seed. */
function simulate(protocol: ProtocolDefinition, runs: number, nemesis?: string): string | null {
  for (let seed = 1; seed <= runs; seed += 1) {
    const drawn = drawProtocolOptions(seed, summarizeProtocol(protocol));
    const options = nemesis === undefined ? drawn : { ...drawn, nemesis: readNemesis(nemesis) };
    const { failure } = new ProtocolRun(protocol, options).run();
    if (failure !== null) return `seed ${seed}: ${failure}`;
  }
  return null;
}

describe.each(Object.entries(TABLE))('%s', (name, { bounds, flaws }) => {
  it(`${name} keeps its properties in every state that check reaches`, () => {
    expect(check(textbook[name](), bounds)).toMatchObject({ verdict: 'holds', complete: true });
  });

  it(`${name} keeps its properties under the random faults of sim`, () => {
    expect(simulate(textbook[name](), PASSING_RUNS)).toBeNull();
  });

  it.each(Object.entries(flaws))('fails check with %s', (flaw, property) => {
    const result = check(textbook[name](flaw), bounds);
    expect(result).toMatchObject({ verdict: 'violated', property });
    // The viewer can take the same steps, and sees the violation of a safety property.
    const { at, properties } = new ManualRuns(textbook[name](flaw), bounds).inspect(result.trace);
    expect(at).toBe(result.trace.length);
    if (result.cycle === undefined) expect(properties).toContainEqual({ name: property, status: 'violated' });
  });

  it.each(Object.entries(flaws).filter(([flaw]) => SOAK || !RARE.includes(flaw)))(
    'fails sim with %s',
    (flaw, property) => {
      expect(simulate(textbook[name](flaw), UNTIL_FOUND)).toContain(`"${property}"`);
    },
  );
});

describe('lease', () => {
  const tolerated = 'kill@2,partition@1,late:0.1,clock-skew:20@1';

  it('passes sim while its margin covers the clock skew', () => {
    expect(simulate(textbook.lease(), PASSING_RUNS, tolerated)).toBeNull();
  });

  it.each([
    ['a term that starts on receipt', tolerated],
    ['no flaw', 'clock-skew:500@1'],
    ['no flaw', 'pause@1'],
  ])('fails sim with %s under %s', (flaw, nemesis) => {
    expect(simulate(textbook.lease(flaw), UNTIL_FOUND, nemesis)).toContain('"at most one holder"');
  });

  it.each(['no flaw', 'a term that starts on receipt'])(
    'fails check with %s, because a node may pause',
    (flaw) => {
      expect(check(textbook.lease(flaw))).toMatchObject({
        verdict: 'violated',
        property: 'at most one holder',
      });
    },
  );
});
