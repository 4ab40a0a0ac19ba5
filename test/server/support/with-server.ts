import type { LoadServerTools } from '../../../src/tools/cli/server-tools.ts';

/** Gives `check` or `sim` the tools of the server, as the executable does. */
export function withServer(command: (args: readonly string[], load: LoadServerTools) => Promise<number>) {
  return (args: readonly string[]) => command(args, () => import('../../../src/server/cli/scenarios.ts'));
}
