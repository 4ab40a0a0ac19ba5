import { ActorTypes } from '../actors/actor-types.ts';
import { tuneHeapForActors } from '../host/heap.ts';
import { createLogger } from '../host/log.ts';
import { readServeOptions, SERVE_HELP, type ServeOptions } from '../server/options.ts';
import { type Serving, serve } from '../server/serving.ts';
import { loadMachines } from '../testing/scenario/load.ts';

export { SERVE_HELP };

/** Runs a node until SIGTERM or SIGINT. Resolves with the exit code. */
export async function serveCommand(args: readonly string[]): Promise<number> {
  const options = readServeOptions(args, process.env);
  if (options === null) {
    process.stdout.write(SERVE_HELP);
    return 0;
  }
  if (options.actors.length > 0) tuneHeapForActors();
  const log = createLogger(options.logLevel, undefined, options.logFormat);
  const serving = await serve(options, new ActorTypes(await loadMachines(options.actors)), log);
  if (serving === null) return 1;
  void printWelcome(options, serving);
  const code = await new Promise<number>((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.once(signal, () => {
        log.info(`${signal}: finishing open requests`);
        // A second signal ends the process at once.
        resolve(0);
      });
    }
    serving.node.failures.subscribe((text) => {
      log.error(text);
      resolve(1);
    });
  });
  await serving.close();
  log.info('stopped');
  return code;
}

/** Prints what to try next, as soon as the node can serve requests. */
async function printWelcome(options: ServeOptions, { node, url }: Serving): Promise<void> {
  const { id, dataDir, tokens, isOpen, tls } = options;
  const others = node.status().membership.voters.filter((name) => name !== id);
  if (others.length > 0) process.stdout.write(`${id} waits for a majority of ${id}, ${others.join(', ')}\n`);
  await node.ready();
  if (node.failure !== null) return;
  const auth = tokens === null ? '' : ' -H "Authorization: Bearer TOKEN"';
  const ca = tls === null ? '' : ' --cacert CA.pem';
  const curl = `curl${ca}${auth}`;
  const actors = node.actors.types.all
    .map(({ name, isExplicit }) => {
      const actor = `${url}/actors/${encodeURIComponent(name)}/ID`;
      return `\n  ${curl} ${isExplicit ? `-X PUT ${actor} -d '{"input": {}}'` : `${actor} -d '{"type": "EVENT"}'`}`;
    })
    .join('');
  process.stdout.write(`${id} is ready at ${url} and keeps its data in ${dataDir}

Try:${actors}
  ${curl} -X PUT ${url}/kv/greeting -d '"hello"'
  ${curl} ${url}/kv/greeting

Ctrl-C stops it.
`);
  if (tokens === null) {
    const who = isOpen ? 'Everybody who reaches this address' : 'Every user of this machine';
    process.stdout.write(`\n${who} can read and write: --token-file restricts that.\n`);
  }
}
