import type { ProtocolDefinition } from '../../../src/core/maelstrom/protocol/definition.ts';
import type { SimulationOptions } from '../../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../../src/tools/simulator/protocol-run.ts';
import { optionsFor, summarizeProtocol } from '../../../src/tools/simulator/read-options.ts';

/** A campaign from seed 1 that does not explain its failure. @returns the first failure with its seed, or null */
export function findFailure(
  protocol: ProtocolDefinition,
  runs: number,
  given: Partial<SimulationOptions> = {},
  firstSeed = 1,
): string | null {
  const fixed = { protocol: summarizeProtocol(protocol) };
  for (let seed = firstSeed; seed < firstSeed + runs; seed += 1) {
    const { failure } = new ProtocolRun(protocol, {
      ...optionsFor({ fixed }, seed),
      ...given,
    }).run();
    if (failure !== null) return `seed ${seed}: ${failure}`;
  }
  return null;
}
