/** Loads the code of a served node. A command calls this while it waits for something else, such as its executor. */
export async function loadServer({ usesPostgres }: { readonly usesPostgres: boolean }) {
  const server = await import('../start/serving.ts');
  // The start of the store imports this again, and explains a failure.
  await Promise.allSettled([usesPostgres ? import('../start/postgres-start.ts') : import('lmdb')]);
  return server;
}
