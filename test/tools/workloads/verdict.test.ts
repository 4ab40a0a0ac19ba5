import { readdirSync, readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  Campaign,
  conclude,
  concludeTests,
  formatConclusion,
  held,
  type Judgement,
  limited,
  unjudged,
  violated,
  waived,
} from '../../../src/tools/workloads/verdict.ts';

const LINEARIZABLE = held('history', { kind: 'good', mark: 'LINEARIZABLE', text: '3 operations' });
const BROKEN = violated('sessions', 'a stale read', 'SESSIONS BROKEN');
const LEFT = unjudged('progress', 'assumption', 'it left');
const UNSEEN = limited('a goal', 'sample', 'it was not seen');
const WAIVED = waived('failover', 'it was not required');
const ALL = [held('an invariant'), LINEARIZABLE, BROKEN, LEFT, UNSEEN, WAIVED];

it('a command passes only if it has judged something, and all that is claimed', async () => {
  await fc.assert(
    fc.property(fc.shuffledSubarray(ALL), (judgements) => {
      const { exitCode, line, unchecked } = conclude(judgements);
      const text = formatConclusion(conclude(judgements)).join('\n');
      const has = (one: Judgement) => judgements.includes(one);
      if (has(BROKEN)) expect([exitCode, text]).toEqual([1, 'SESSIONS BROKEN: a stale read.']);
      else if (has(LEFT) || judgements.every((one) => one === WAIVED))
        expect([exitCode, line]).toEqual([2, expect.stringMatching(/^UNKNOWN: /)]);
      else {
        expect(exitCode).toBe(0);
        expect(line).toMatch(/^OK: .{1,60}$/);
        expect(Number(/\d+/.exec(line) ?? 0)).toBe(unchecked.length);
        expect(text.includes('LINEARIZABLE: 3 operations')).toBe(has(LINEARIZABLE));
        expect(text.includes('  it was not seen')).toBe(has(UNSEEN));
        expect(text.includes('  it was not required')).toBe(has(WAIVED));
        expect(line.includes('all properties hold')).toBe(!has(UNSEEN) && !has(LINEARIZABLE));
      }
    }),
  );
});

describe('a campaign', () => {
  function sumUp(...runs: Judgement[][]): string {
    const campaign = new Campaign();
    for (const judgements of runs) campaign.add(judgements);
    const { line, unchecked } = campaign.conclude('seeds');
    return [line, ...unchecked].join(' | ');
  }

  it('counts the runs that it could not judge, and those with a waiver', () => {
    expect(sumUp([LINEARIZABLE, WAIVED], [LINEARIZABLE, LEFT], [LINEARIZABLE, LEFT])).toBe(
      'OK: no violation in 3 runs (seeds); 2 items not checked | 2 runs were inconclusive: "assuming" became false | in 1 run, it was not required',
    );
  });

  it('is unknown if no run has judged all properties', () => {
    expect(sumUp([LINEARIZABLE, LEFT], [LINEARIZABLE, LEFT])).toMatch(/^UNKNOWN: none of the 2 runs/);
  });

  it('names a limit only if no run was free of it', () => {
    expect(sumUp([UNSEEN], [UNSEEN])).toContain('| it was not seen');
    expect(sumUp([UNSEEN], [held('a goal'), LEFT])).not.toContain('it was not seen');
    expect(sumUp([UNSEEN], [LINEARIZABLE])).toBe('OK: no violation in 2 runs (seeds)');
  });

  it('counts the runs with a doubtful excuse, although others had none', () => {
    const doubt = limited('progress', 'excuse', 'it may hang');
    expect(sumUp([held('progress')], [doubt])).toBe(
      'OK: no violation in 2 runs (seeds); 1 item not checked | in 1 run, it may hang',
    );
    expect(sumUp([doubt], [doubt])).toMatch(/checked \| in 2 runs, it may hang$/);
  });

  it('of real processes is unknown if a test did not run', () => {
    expect(concludeTests([[LINEARIZABLE]], 2, []).line).toBe(
      'UNKNOWN: 1 of 2 tests were valid; 1 did not run',
    );
  });
});

it('no other source file has the words of a pass', () => {
  const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((file) =>
    /\.tsx?$/.test(file),
  );
  const claim = /['`](OK\b|all properties hold|every property held|no violation['` ](?!so far|,? was))/;
  const claiming = files.filter((file) =>
    readFileSync(`src/${file}`, 'utf8')
      .split('\n')
      .some((line) => claim.test(line) && !/^\s*(\/\/|\/?\*)/.test(line)),
  );
  expect(claiming.filter((file) => /^(tools\/(?!lab|ui)|server\/testing\/)/.test(file))).toEqual([
    'tools/workloads/verdict.ts',
  ]);
});
