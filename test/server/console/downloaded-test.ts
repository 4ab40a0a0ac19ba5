import { transformSync } from 'esbuild';
import { expect } from 'vitest';
import { replayHistory } from '../../../src/server/testing/scenario/replay-history.ts';

/** Runs the source of a downloaded test. */
export function runTest(source: string, machines: object): void {
  const vitest = { it: (_: string, test: () => void) => test(), expect };
  const modules: Record<string, object> = {
    vitest,
    'actorum/testing': { replayHistory },
    './parcel.ts': machines,
  };
  new Function('require', transformSync(source, { loader: 'ts', format: 'cjs' }).code)(
    (name: string) => modules[name],
  );
}
