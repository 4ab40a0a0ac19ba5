import type { ProtocolDefinition } from '../core/maelstrom/protocol/definition.ts';
import { explainErrors, numberOption, refuseUnknown, UsageError } from '../core/util/usage.ts';
import { repeatLogs, shrinkFailure } from '../tools/shrink/index.ts';
import { SimulatedCampaign } from '../tools/simulator/campaign.ts';
import { simulatedNodes } from '../tools/simulator/options.ts';
import { ProtocolRun } from '../tools/simulator/protocol-run.ts';
import { checkNames, optionsFor, readFixed, summarizeProtocol } from '../tools/simulator/read-options.ts';
import { failureLine, formatCommands } from '../tools/simulator/report.ts';
import { MODULE_RUNS, runTask } from '../tools/simulator/task.ts';
import { bindToNodes, planRequests } from '../tools/workloads/user-protocol.ts';
import { formatConclusion } from '../tools/workloads/verdict.ts';

/** The options of `simulate`. Each seed chooses the faults and the duration, unless they are given. */
export type SimulateOptions = {
  /** The number of runs. Default: 100. */
  readonly seeds?: number;
  /** The first seed. Default: 1. */
  readonly seed?: number;
  /** The number of nodes, which are named n1, n2 and so on. Default: as in `sim`. */
  readonly nodes?: number;
  /** The faults as in `--nemesis`, such as `kill@0.5,loss:0.1`. */
  readonly nemesis?: string;
  /** The virtual seconds of each run under load and faults. */
  readonly timeLimit?: number;
};

/** Stands for the protocol's module in the command that replays a failure. */
const FILE = 'FILE';
const WANTED = { verbose: false, tail: false, json: false, result: 'after a failure' } as const;

/**
 * Runs a protocol under random load and faults in this process, as `actorum sim FILE --test-count N` does.
 *
 * @example
 * it('survives random faults', () => void simulate(raft, { seeds: 50 }), 300_000);
 * @returns the verdict in words, with what was not checked
 * @throws Error with the steps and the seed of the first failed run; also if all runs were inconclusive, if a
 * `sometimes` has held in none of them, or if an option is invalid
 */
export function simulate(protocol: ProtocolDefinition, options: SimulateOptions = {}): string {
  return explainErrors(() => {
    if (protocol?.kind !== 'protocol')
      throw new UsageError('simulate() got no protocol', 'it takes the result of protocol()');
    refuseUnknown('simulate()', options, ['seeds', 'seed', 'nodes', 'nemesis', 'timeLimit']);
    const { seeds = 100, seed = 1, nodes, nemesis, timeLimit } = options;
    const runs = numberOption('"seeds"', String(seeds), { min: 1, max: 1_000_000, whole: true });
    const first = numberOption('"seed"', String(seed), { min: 0, max: 2 ** 32 - 1, whole: true });
    const texts = {
      protocol: FILE,
      nodes: nodes?.toString(),
      nemesis: nemesis?.toString(),
      'time-limit': timeLimit?.toString(),
    };
    const fixed = { ...readFixed(texts), protocol: { file: FILE, ...summarizeProtocol(protocol) } };
    const optionsOf = (index: number) => optionsFor({ fixed }, (first + index) >>> 0);
    const names = simulatedNodes(optionsOf(0));
    planRequests(bindToNodes(protocol, names), names);
    checkNames(optionsOf(0));
    MODULE_RUNS.set(FILE, (...given) => new ProtocolRun(protocol, ...given));

    const campaign = new SimulatedCampaign(optionsOf, protocol);
    for (let index = 0; index < runs; index += 1) {
      const run = optionsOf(index);
      const { outcome } = runTask({ options: run, isStock: false, wanted: WANTED, shrinks: true });
      if (outcome.failure !== null) {
        const explained = shrinkFailure(protocol, run, outcome.failure);
        if (outcome.hasDroppedLogs) repeatLogs(run, explained);
        const lines = [...outcome.lines, ...explained.lines, '', ...formatCommands(run)];
        throw new Error([failureLine(run, explained.diagnosis), '', ...lines].join('\n'));
      }
      campaign.add(outcome);
    }
    const conclusion = campaign.conclude();
    const text = [...conclusion.notes, ...formatConclusion(conclusion)].join('\n');
    if (conclusion.valid !== true) throw new Error(text);
    return text;
  });
}
