import { describe, expect, it } from 'vitest';
import { check } from '../../../src/tools/model-check/check.ts';
import { replay } from '../../../src/tools/model-check/replay.ts';
import { PLANTED } from './planted.ts';

describe.each(PLANTED)('$name', ({ model, property, steps }) => {
  it(`is found in ${steps} steps, and a test can repeat them`, () => {
    const subject = model();
    const found = check(subject, { maxStates: 500_000 });
    expect(found.verdict).toBe('violated');
    expect(found.property).toMatch(property);
    const trace = found.violation?.trace ?? [];
    expect(trace).toHaveLength(steps);
    const pasted = JSON.parse(JSON.stringify(trace.map(({ actor, event }) => ({ actor, event }))));
    expect(replay(subject, pasted)).toBe(found.property);
    expect(replay(subject, pasted.slice(0, -1))).toBeNull();
  });
});
