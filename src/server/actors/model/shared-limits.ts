import type { AnyActorLogic } from 'xstate';
import { hash, UsageError } from '../../../core/util/index.ts';
import type { Counter, Counters, SourceOptions } from './sources.ts';

/**
 * Decides which sources share a `rate` and a `concurrency`. A deploy can change that, so a count is stored together with
 * the names of all that share it. A later limit continues every count with which it has a name in common.
 */

export type NamedSource = {
  readonly name: string;
  readonly formerNames: readonly string[];
  readonly logic: AnyActorLogic | undefined;
  readonly options: SourceOptions;
};

/**
 * Returns the counters of each source that has a `rate` or a `concurrency`, by its name.
 * @throws UsageError if two sources have the same `limitName` and different limits
 */
export function assignCounters(sources: readonly NamedSource[]): ReadonlyMap<string, Counters> {
  checkLimitNames(sources);
  const counters = new Map<string, Counters>();
  const limited = sources.filter(({ options }) => (options.rate ?? options.concurrency) !== undefined);
  for (const service of groupByService(limited)) {
    const rate = createCounter(service);
    const queues = groupBy(service, ({ options }) => options.concurrency);
    for (const queue of queues) {
      const shared = { concurrency: queues.length === 1 ? rate : createCounter(queue), rate };
      for (const { name } of queue) counters.set(name, shared);
    }
  }
  return counters;
}

/** A service is a `limitName`, or else one logic with one rate. Without a rate, its concurrency stands for that. */
function groupByService(sources: readonly NamedSource[]): NamedSource[][] {
  const twins = groupBy(sources, ({ logic }) => logic).flatMap((ofLogic) =>
    groupBy(ofLogic, ({ options }) => describeLimits(options, options.rate === undefined)),
  );
  const services = new Map<unknown, NamedSource[]>();
  for (const group of twins) {
    // The name of one source must not separate it from its twins without a name.
    const names = new Set(group.flatMap(({ options }) => options.limitName ?? []));
    const usual = names.size === 1 ? [...names][0] : group;
    for (const source of group) services.getOrInsert(source.options.limitName ?? usual, []).push(source);
  }
  return [...services.values()];
}

function createCounter(sources: readonly NamedSource[]): Counter {
  // The newline keeps a `limitName` apart from the names of sources.
  const limitNames = sources.flatMap(({ options: { limitName } }) => (limitName ? `\n${limitName}` : []));
  const names = [...new Set([...sources.map(({ name }) => name), ...limitNames])].sort();
  const formerNames = [...new Set(sources.flatMap((source) => source.formerNames))];
  const text = JSON.stringify(names);
  const id = names.length === 1 ? names[0]! : `#${hash(0, text) * 1024 + (hash(1, text) >>> 22)}`;
  return { id, names, formerNames };
}

function checkLimitNames(sources: readonly NamedSource[]): void {
  const firsts = new Map<string, NamedSource>();
  for (const source of sources) {
    const { limitName } = source.options;
    if (limitName === undefined) continue;
    const first = firsts.getOrInsert(limitName, source);
    const [expected, found] = [describeLimits(first.options), describeLimits(source.options)];
    if (expected === found) continue;
    throw new UsageError(
      `the limit "${limitName}" has ${expected} in ${first.name}, but ${found} in ${source.name}`,
      'give all sources with this limitName the same rate and concurrency, and a concurrencyKey to all or to none',
    );
  }
}

function describeLimits({ rate, concurrency, concurrencyKey }: SourceOptions, hasConcurrency = true): string {
  const parts = [rate === undefined ? 'no rate' : `a rate of ${rate.starts} in ${rate.periodMs} ms`];
  if (hasConcurrency) parts.push(concurrency ? `a concurrency of ${concurrency}` : 'no concurrency');
  return parts.join(' and ') + (concurrencyKey === undefined ? '' : ' for each key');
}

function groupBy<T>(items: readonly T[], keyOf: (item: T) => unknown): T[][] {
  return [...Map.groupBy(items, keyOf).values()];
}
