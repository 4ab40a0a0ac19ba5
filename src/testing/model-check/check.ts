import type { ProtocolDefinition } from '../../maelstrom/protocol/definition.ts';
import { searchForever } from './liveness.ts';
import type { Model } from './model.ts';
import { ProtocolCheck, type ProtocolCheckOptions } from './protocol/check.ts';
import { type ProtocolResult, summarize } from './protocol/report.ts';
import type { CheckResult, SearchOptions } from './result.ts';
import { Search } from './search.ts';

/** The most states for properties of whole runs, whose graph is kept in memory: about 1 GB. */
const MAX_GRAPH = 1_000_000;

/**
 * Explores every state that a system can reach, under every ordering of messages, timeouts and crashes.
 *
 * @param model made by `scenario`, or a built-in protocol
 */
export function check<L, E, S>(model: Model<L, E, S>, options?: SearchOptions): CheckResult<L, S, E>;
/**
 * Covers every run of a protocol within the given bounds, as `actorum check` does.
 *
 * @example
 * expect(check(paxos, { crashes: 1 })).toMatchObject({ verdict: 'holds' });
 * @throws UsageError if a request names no node, or a property throws
 */
export function check(protocol: ProtocolDefinition, options?: ProtocolCheckOptions): ProtocolResult;
export function check(subject: Model | ProtocolDefinition, options = {}): CheckResult | ProtocolResult {
  if (!('node' in subject)) return checkModel(subject, options);
  const search = new ProtocolCheck(subject, options);
  return summarize(search, search.run());
}

function checkModel(model: Model, options: SearchOptions): CheckResult {
  const found = new Search(model, options).run();
  const { violation, never, unexercised, complete, ...progress } = found;
  const result = { ...progress, complete, unexercised, violation, cycle: null };
  if (violation !== null) return { ...result, verdict: 'violated', property: violation.property };
  if (!complete) return { ...result, verdict: 'unknown', property: null };
  if (never[0] !== undefined) return { ...result, verdict: 'violated', property: never[0] };
  let isKnown = true;
  for (const property of model.properties.filter(({ kind }) => kind === 'eventually')) {
    const most = Math.min(options.maxStates ?? MAX_GRAPH, MAX_GRAPH);
    const run = searchForever(model, property, most, () => options.onProgress?.(progress) === true);
    if (run.violation !== null) {
      const { cycle, ...rest } = run.violation;
      return { ...result, verdict: 'violated', property: property.name, violation: rest, cycle };
    }
    isKnown &&= run.complete;
  }
  return { ...result, complete: isKnown, verdict: isKnown ? 'holds' : 'unknown', property: null };
}
