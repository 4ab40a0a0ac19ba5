import type { Contradiction } from '../contradictions.ts';
import type { HistoryEvent } from '../history.ts';
import { show } from '../json.ts';
import { type CheckResult, contradiction, originOf, Problems } from '../problems.ts';
import { type CycleLink, forbiddenCycles } from './cycles.ts';
import { Graph } from './graph.ts';
import {
  CONSISTENCY_MODELS,
  type ConsistencyModel,
  type ConsistencyRules,
  MODELS,
  type Order,
} from './models.ts';
import { NONE, TransactionTable } from './table.ts';
import { type KeyVersion, labelOf, type ReportAnomaly, stepsOf, type TransactionId } from './transaction.ts';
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
 * of their writes. The checker infers it from process order or real time if a model allows that, and may miss anomalies
 * among concurrent writes. Of each class of cycles, only the shortest is reported and counted.
 *
 * The checker reads `events` once and keeps none, so a generator saves the memory of the history.
 *
 * @throws HistoryError when the events are not a valid history, or a value is written to a key twice
 * @throws RangeError for an unknown model, or none
 */
export function checkTransactions(
  events: Iterable<HistoryEvent>,
  { consistencyModels = ['strict-serializable'] }: TransactionsOptions = {},
): TransactionsResult {
  if (
    consistencyModels.length === 0 ||
    !consistencyModels.every((name) => CONSISTENCY_MODELS.includes(name))
  ) {
    const allowed = CONSISTENCY_MODELS.join(', ');
    throw new RangeError(`consistencyModels is ${show(consistencyModels)}; it takes some of ${allowed}`);
  }
  const models = consistencyModels.map((name): ConsistencyRules => MODELS[name]);
  const problems = new Problems();
  const flag = (type: string, title: string, describe: (title: string) => Contradiction): void => {
    if (models.some(({ forbids }) => forbids.includes(type)))
      problems.add(type, () => describe(`${title} (${type})`));
    else problems.note(type, () => `${title} (${type})`);
  };
  const table = new TransactionTable(events, (operation) => {
    const label = labelOf(stepsOf(operation.completion!), true);
    const title = `The reply to ${show(operation.invocation.value)} has other operations`;
    flag('changed-transaction', title, (text) => contradiction(text, [], [operation, label]));
  });
  const report: ReportAnomaly = (type, title, others, culprit, elements) =>
    flag(type, title, (text) => {
      const shown = others.filter((one) => one !== culprit).map((one) => table.evidenceOf(one, elements));
      return contradiction(text, shown, table.evidenceOf(culprit, elements));
    });
  const ordersOf = (some: readonly ConsistencyRules[]) => [
    ...new Set(some.flatMap((model) => model.order ?? [])),
  ];
  const inferring = ordersOf(models.filter(({ cycles }) => cycles === 'G-nonadjacent' || cycles === 'G2'));
  const graph = new Graph(table);
  for (let key = 0; key < table.keyCount; key += 1)
    for (const version of versionsOf(table, key, inferring, report)) graph.addVersion(version);
  for (const order of ordersOf(models)) graph.addOrder(order);
  const cycles = forbiddenCycles(graph, models);
  const types = cycles.map(typeOf);
  for (const type of new Set(types))
    problems.add(type, () => explained(cycles[types.indexOf(type)]!, table, inferring));
  const { committed } = table;
  return { ...problems.result(committed > 0), consistencyModels, committed };
}

/** The name of a cycle by its dependencies, such as `G-single-realtime`. */
function typeOf(cycle: readonly CycleLink[]): string {
  const kinds = cycle.map(({ kind }) => kind);
  const order = cycle.find((link) => link.order !== undefined)?.order;
  const suffix = order === undefined ? '' : `-${order}`;
  const { length } = kinds.filter((kind) => kind === 'rw');
  if (length === 0) return `${kinds.includes('wr') ? 'G1c' : 'G0'}${suffix}`;
  if (length === 1) return `G-single${suffix}`;
  const areAdjacent = kinds.some((kind, position) => kind === 'rw' && kinds.at(position - 1) === 'rw');
  return `${areAdjacent ? 'G2' : 'G-nonadjacent'}${suffix}`;
}

function explained(
  links: readonly CycleLink[],
  table: TransactionTable,
  inferring: readonly Order[],
): Contradiction {
  const title = `No order fits these ${links.length} transactions: each must come before the next (${typeOf(links)})`;
  // The graph has only the ids of versions, so those of the cycle's keys are recovered once more.
  const ids = links.map(({ version }) => version).filter((id) => id !== NONE);
  const keys = new Set(ids.map((id) => (id < table.stepCount ? table.keyOf(id) : id - table.stepCount)));
  const recovered = [...keys].flatMap((key) => versionsOf(table, key, inferring, () => {}));
  const versions = new Map(recovered.map((version) => [version.id, version]));
  const after = (position: number): number => (position + 1) % links.length;
  const cycle = links.map((link, position) => {
    const names = [`T${position + 1}`, `T${after(position) + 1}`] as const;
    const next = links[after(position)]!.from;
    return { kind: link.kind, reason: reasonOf(link, versions.get(link.version), next, names, table) };
  });
  const shown = links.map(({ from }) => table.evidenceOf(from));
  const lines = [
    ...shown.map(([operation, label], position) => `  T${position + 1}  ${label}  (${originOf(operation)})`),
    ...cycle.map(
      ({ kind, reason }, position) => `  T${position + 1} ─${kind}→ T${after(position) + 1}: ${reason}`,
    ),
  ];
  return {
    title,
    text: [`${title}.`, ...lines].join('\n'),
    operations: shown.map(([operation]) => operation),
    labels: shown.map(([, label]) => label),
    culprits: [],
    cycle,
  };
}

/** Why the transaction with the name `a` precedes `next`, which has the name `b`. */
function reasonOf(
  { kind, order }: CycleLink,
  version: KeyVersion | undefined,
  next: TransactionId,
  [a, b]: readonly [string, string],
  table: TransactionTable,
): string {
  if (version === undefined)
    return kind === 'process' ? `one client ran ${a}, and then ${b}` : `${a} ended before ${b} began`;
  const [key, value] = [`key ${show(version.key)}`, show(version.value)];
  if (kind === 'wr') return `${b} read ${a}'s ${value} from ${key}`;
  const inference = version.inferred.find((one) => one.order === order && one.version.writer === next);
  const later = show((inference?.version ?? version.later.find(({ writer }) => writer === next))?.value);
  const reason =
    kind === 'ww'
      ? `${b}'s ${later} follows ${a}'s ${value} in ${key}`
      : `${a} read ${key}, and missed ${b}'s ${later}`;
  if (inference === undefined) return reason;
  const use = (id: TransactionId, used: KeyVersion): string =>
    `the ${id === used.writer ? 'write' : 'read'} of ${show(used.value)} (event ${table.evidenceOf(id)[0].invocation.index})`;
  const [first, second] = [use(inference.before, version), use(inference.after, inference.version)];
  return `${reason}; ${order === 'process' ? `one client ran ${first}, and then ${second}` : `${first} ended before ${second} began`}`;
}
