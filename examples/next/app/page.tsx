import { connect } from 'actorum/client';
import { revalidatePath } from 'next/cache';
import type { poll } from '../poll';

// Read the actor for each request, and not during the build.
export const dynamic = 'force-dynamic';

const cluster = connect([process.env.CLUSTER_URL ?? 'http://127.0.0.1:7070']);
const lunch = cluster.actor<typeof poll>('poll', 'lunch');

async function vote() {
  'use server';
  await lunch.send({ type: 'VOTE' });
  revalidatePath('/');
}

export default async function Page() {
  const snapshot = await lunch.getSnapshot();
  return (
    <form action={vote}>
      <h1>Pizza for lunch?</h1>
      <p>
        Votes: <output>{snapshot?.context.votes ?? 0}</output>
      </p>
      <button type="submit" disabled={snapshot?.matches('closed')}>
        Vote
      </button>
    </form>
  );
}
