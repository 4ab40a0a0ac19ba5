import { describe, expect, it } from 'vitest';
import { SOAK } from '../../support/more.ts';
import { openProject } from './progress/project.ts';

const run = openProject('invariants.mjs');

describe.each([
  ['check', '--timeouts 0 --crashes 0'],
  ['sim', '--test-count 2 --nemesis none'],
] as const)('%s', (command, options) => {
  it.each(['a list', 'a function', 'an iterator'])('refuses an invariant that returns %s', async (kind) => {
    const { status, text } = await run(command, `define(/^${kind}/)`, options);
    expect(text).toContain(`returns ${kind}, which always counts as true`);
    expect(status).not.toBe(0);
  });

  it('lists exactly the invariants that cannot be false, with the fields that do not exist', async () => {
    const { status, text } = await run(command, 'define(/slip|sound/)', options);
    const listed = text
      .replace(/\s+/g, ' ')
      .matchAll(/"([^"]+)" may be unable.*? random states(?:; it reads "(.*?)")?/g);
    expect(Array.from(listed, ([, name, field]) => [name, field])).toEqual([
      ['slip in a snapshot', 'state'],
      ['slip in a context', 'context.isLeader'],
      ['slip in a value', undefined],
      ['slip in a bound', undefined],
    ]);
    expect(status).toBe(0);
  });
});

it.runIf(SOAK)('an invariant that loops on a state that no run has does not hang the check', async () => {
  expect(await run('check', 'define(/endless/)')).toMatchObject({ status: 0 });
});
