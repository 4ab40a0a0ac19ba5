import { fromPromise, setup } from 'xstate';

/** The golden queue: jobs that wait for the only slot of their key. It may only grow, like the golden application. */

/** The first format whose fixtures have the queue. */
export const FIRST_QUEUE_FORMAT = 24;

/** The ids of the jobs, oldest first. They are not sorted, and a new owner does not load so many at once. */
export const JOB_IDS = Array.from({ length: 120 }, (_, position) => `j${(position * 7919) % 1009}`);

export function createQueue(work: (id: string) => Promise<void>) {
  const job = setup({
    types: { context: {} as { id: string }, input: {} as { id: string } },
    actors: { work: fromPromise<void, string>(({ input }) => work(input)) },
  }).createMachine({
    id: 'job',
    meta: { sources: { work: { concurrency: 1, concurrencyKey: () => 'acme' } } },
    context: ({ input }) => input,
    initial: 'working',
    states: {
      working: { invoke: { src: 'work', input: ({ context }) => context.id, onDone: 'done' } },
      done: {},
    },
  });
  return { job };
}
