import { fromPromise, setup } from 'xstate';

/** The golden quotas: jobs that wait for a rate that is used up. They may only grow, like the golden application. */

/** The first format whose fixtures have the quotas. */
export const FIRST_QUOTA_FORMAT = 26;

/** The starts that each type has used. Its remaining two jobs wait. */
export const USED_STARTS = 2;
export const QUOTA_JOB_IDS = ['j1', 'j2', 'j3', 'j4'] as const;

/** Each type has a weekly rate: of its own source, of a concurrency key, or in a child machine without an id. */
export function createQuotas(starts: number, work: (name: string) => void) {
  const types = { context: {} as { id: string }, input: {} as { id: string } };
  const createJob = (type: string, id: string | undefined, options = {}) =>
    setup({
      types,
      actors: { work: fromPromise<void, string>(async ({ input }) => work(`${type}/${input}`)) },
    }).createMachine({
      ...(id !== undefined && { id }),
      meta: { sources: { work: { rate: { starts, periodMs: 7 * 86_400_000 }, ...options } } },
      context: ({ input }) => input,
      initial: 'working',
      states: {
        working: { invoke: { src: 'work', input: ({ context }) => context.id, onDone: 'done' } },
        done: { type: 'final' },
      },
    });
  const nested = setup({ types, actors: { child: createJob('nested', undefined) } }).createMachine({
    id: 'nested',
    context: ({ input }) => input,
    initial: 'working',
    states: {
      working: { invoke: { src: 'child', input: ({ context }) => context, onDone: 'done' } },
      done: { type: 'final' },
    },
  });
  return {
    plain: createJob('plain', 'plain'),
    keyed: createJob('keyed', 'keyed', { concurrencyKey: () => 'acme' }),
    nested,
  };
}
