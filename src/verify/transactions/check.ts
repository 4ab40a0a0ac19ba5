import type { Contradiction } from '../contradictions.ts';
import type { HistoryEvent } from '../history.ts';
import { show } from '../json.ts';
import { operations } from '../operations.ts';
import { type CheckResult, contradiction, type Evidence, originOf, Problems } from '../problems.ts';
import { forbiddenCycles, type Link } from './cycles.ts';
import { Graph } from './graph.ts';
import { CONSISTENCY_MODELS, type ConsistencyModel, MODELS, type Model } from './models.ts';
import { labelOf, type Report, type Transaction, transactionOf } from './transaction.ts';
import { versionsOf } from './versions.ts';

export type TransactionsOptions = {
  /** The models that must all hold (default: strict-serializable). */
  readonly consistencyModels?: readonly ConsistencyModel[] | undefined;
};

export type TransactionsResult = CheckResult & {
  readonly consistencyModels: readonly ConsistencyModel[];
  /** The number of committed transactions. */
  readonly committed: number;
};

/**
 * Checks transactions over lists or registers, after Elle (Kingsbury and Alvaro, VLDB 2020), in time linear in the
 * history. The `value` of each event is a list such as `[["r", "x", [1]], ["append", "x", 2]]` or `[["w", "x", 2]]`.
 *
 * Every reported anomaly is real. For lists, every history that is not serializable has one. Registers hide the order
 * of their writes, so some anomalies go unnoticed. Of each class of cycles, only the shortest is reported and counted.
 *
 * @throws HistoryError when the events are not a valid history, or a value is written to a key twice
 * @throws RangeError for an unknown model, or none
 */
export function checkTransactions(
  events: readonly HistoryEvent[],
  { consistencyModels = ['strict-serializable'] }: TransactionsOptions = {},
): TransactionsResult {
  if (
    consistencyModels.length === 0 ||
    !consistencyModels.every((name) => CONSISTENCY_MODELS.includes(name))
  ) {
    const allowed = CONSISTENCY_MODELS.join(', ');
    throw new RangeError(`consistencyModels is ${show(consistencyModels)}; it takes some of ${allowed}`);
  }
  const models = consistencyModels.map((name): Model => MODELS[name]);
  const problems = new Problems();
  const shown = (one: Transaction): Evidence => [one.operation, labelOf(one)];
  const report: Report = (type, title, others, culprit) => {
    if (models.some(({ forbids }) => forbids.includes(type)))
      problems.add(type, () => contradiction(`${title} (${type})`, others.map(shown), shown(culprit)));
    else problems.note(type, () => `${title} (${type})`);
  };
  const transactions = operations(events, false).map((one, id) => transactionOf(one, id, report));
  const graph = new Graph(transactions);
  for (const version of versionsOf(transactions, report)) graph.addVersion(version);
  for (const order of new Set(models.flatMap((model) => model.order ?? []))) graph.addOrder(order);
  const cycles = forbiddenCycles(graph, models);
  const types = cycles.map(typeOf);
  for (const type of new Set(types))
    problems.add(type, () => explained(cycles[types.indexOf(type)] as Link[]));
  const committed = transactions.filter(({ hasReads }) => hasReads).length;
  return { ...problems.result(committed > 0), consistencyModels, committed };
}

/** The name of a cycle by its dependencies, such as `G-single-realtime`. */
function typeOf(cycle: readonly Link[]): string {
  const kinds = cycle.map(({ kind }) => kind);
  const order = kinds.find((kind) => kind === 'realtime' || kind === 'process');
  const suffix = order === undefined ? '' : `-${order}`;
  const { length } = kinds.filter((kind) => kind === 'rw');
  if (length === 0) return `${kinds.includes('wr') ? 'G1c' : 'G0'}${suffix}`;
  if (length === 1) return `G-single${suffix}`;
  const areAdjacent = kinds.some((kind, place) => kind === 'rw' && kinds.at(place - 1) === 'rw');
  return `${areAdjacent ? 'G2' : 'G-nonadjacent'}${suffix}`;
}

function explained(links: readonly Link[]): Contradiction {
  const title = `No order fits these ${links.length} transactions: each must come before the next (${typeOf(links)})`;
  const after = (place: number): number => (place + 1) % links.length;
  const cycle = links.map((link, place) => ({
    kind: link.kind,
    reason: reasonOf(link, (links[after(place)] as Link).from, `T${place + 1}`, `T${after(place) + 1}`),
  }));
  const lines = [
    ...links.map(({ from }, place) => `  T${place + 1}  ${labelOf(from)}  (${originOf(from.operation)})`),
    ...cycle.map(({ kind, reason }, place) => `  T${place + 1} ─${kind}→ T${after(place) + 1}: ${reason}`),
  ];
  return {
    title,
    text: [`${title}.`, ...lines].join('\n'),
    operations: links.map(({ from }) => from.operation),
    labels: links.map(({ from }) => labelOf(from)),
    culprits: [],
    cycle,
  };
}

/** Why the transaction with the name `a` precedes `next`, which has the name `b`. */
function reasonOf({ kind, version }: Link, next: Transaction, a: string, b: string): string {
  if (version === null)
    return kind === 'process' ? `one client ran ${a}, and then ${b}` : `${a} ended before ${b} began`;
  const [key, value] = [`key ${show(version.key)}`, show(version.value)];
  if (kind === 'wr') return `${b} read ${a}'s ${value} from ${key}`;
  const later = show(version.later.find(({ writer }) => writer === next)?.value);
  return kind === 'ww'
    ? `${b}'s ${later} follows ${a}'s ${value} in ${key}`
    : `${a} read ${key}, and missed ${b}'s ${later}`;
}
