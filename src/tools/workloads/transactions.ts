import { counted } from '../../core/util/format.ts';
import {
  type ConsistencyModel,
  checkTransactions,
  type HistoryEvent,
  type MicroOperation,
} from '../histories/index.ts';
import { isMicroOperation } from '../histories/transactions/transaction.ts';
import { KeyPool } from './key-pool.ts';
import {
  MAELSTROM_RULES,
  messagesPerOperation,
  nodeOf,
  outcomeBy,
  requireUniqueWrites,
  verdictOf,
} from './maelstrom.ts';
import { anything, type FieldRule, listRule } from './replies.ts';
import { draw, type HistoryVerdict, type ProtocolWorkload, type Settings } from './workload.ts';

/** Far above the values that a protocol's own requests write. */
const REPEAT_OFFSET = 1_000_000;

/** Transactions on a new key, as their reads and writes. */
const SCENARIO = ['r', 'w', 'r', 'rwwr', 'r'];

/** Maelstrom's `txn-list-append`. */
export const txnListAppend: ProtocolWorkload = {
  ...transactions('txn-list-append', 'read lists and append to them', 'append', listRule),
  recorded: { detectedBy: 'append', elleModels: ['list-append'] },
};

/** Maelstrom's `txn-rw-register`. */
export const txnRwRegister: ProtocolWorkload = {
  ...transactions('txn-rw-register', 'read and write registers', 'w', anything),
  recorded: { detectedBy: 'w', elleModels: ['rw-register'], hasRegisters: true },
};

/** The same requests for nodes that stay available in a partition, and so cannot be serializable. */
export const txnReadCommitted: ProtocolWorkload = {
  ...transactions(
    'txn-read-committed',
    'every node commits locally; like txn-rw-register, but read committed',
    'w',
    anything,
    'read-committed',
  ),
  needs: 'one',
  recorded: { hasRegisters: true },
};

/** The workload with these models in place of its own. One without transactions stays as it is. */
export function withConsistencyModels(
  workload: ProtocolWorkload,
  consistencyModels: Settings['consistencyModels'],
): ProtocolWorkload {
  if (consistencyModels === undefined || !workload.settings?.includes('consistencyModels')) return workload;
  return {
    ...workload,
    rule: describeRule(consistencyModels),
    check: (history, context) => workload.check(history, { ...context, settings: { consistencyModels } }),
  };
}

function describeRule(models: readonly ConsistencyModel[]): string {
  return `the transactions are ${models.join(' and ')}`;
}

/**
 * @param readRule what a read may return
 * @param model what must hold unless the settings name models
 */
function transactions(
  name: string,
  about: string,
  write: 'append' | 'w',
  readRule: FieldRule,
  model: ConsistencyModel = 'strict-serializable',
): ProtocolWorkload {
  const mix = { r: 50, [write]: 50 };
  const isStep = (step: unknown): boolean =>
    isMicroOperation(step) && (step[0] === write || (step[0] === 'r' && readRule(step[2]) === undefined));
  const txn: FieldRule = (value) =>
    Array.isArray(value) && value.every(isStep)
      ? undefined
      : `a list of ["r", key, ${write === 'w' ? 'value' : 'list'}] and ["${write}", key, value]`;
  const checkStream = (history: Iterable<HistoryEvent>, settings: Settings | undefined) =>
    transactionsVerdict(history, settings?.consistencyModels ?? [model]);
  return {
    ...MAELSTROM_RULES,
    name,
    help: `transactions that ${about}`,
    rule: describeRule([model]),
    replies: { txn: [{ type: 'txn_ok', fields: { txn } }] },
    needs: 'majority',
    settings: ['consistencyModels', 'maxTxnLength', 'maxWritesPerKey'],
    clients(options) {
      const { prng, settings } = options;
      const keys = new KeyPool(options);
      const stepOf = (kind: string): MicroOperation =>
        kind === 'r' ? ['r', keys.read(), null] : [write, ...keys.write()];
      const step = () => stepOf(draw(mix, prng));
      return {
        next(client) {
          const value = Array.from({ length: 1 + prng.below(settings?.maxTxnLength ?? 4) }, step);
          return {
            node: nodeOf(client, options),
            operation: { f: 'txn', value },
            request: { type: 'txn', txn: value },
            variant: value.every(([kind]) => kind === 'r') ? 'that reads' : 'that writes',
          };
        },
        ended: (_client, _call, reply) => outcomeBy(reply, false, (body) => body.txn),
        scenario() {
          const key = keys.reserve();
          let writes = 0;
          return SCENARIO.map((kinds) => () => {
            const value = [...kinds.slice(0, settings?.maxTxnLength)].map(
              (kind): MicroOperation => (kind === 'r' ? ['r', key, null] : [write, key, ++writes]),
            );
            if (writes > (settings?.maxWritesPerKey ?? writes)) return null;
            return { operation: { f: 'txn', value }, request: { type: 'txn', txn: value } };
          });
        },
        finalCalls: () => [],
      };
    },
    toOperations({ request }, history) {
      if (request.type !== 'txn') return [];
      // The checker reports a malformed transaction.
      const steps = history.flatMap((call) => call.request.txn).filter(isMicroOperation);
      requireUniqueWrites(steps.filter(([f]) => f !== 'r').map(([, key, value]) => [key, value]));
      return [{ f: 'txn', value: request.txn }];
    },
    // A transaction must not repeat a write, so its repetition reads its keys, and then writes other values.
    toRepeatable(request) {
      if (!Array.isArray(request.txn)) return request;
      const steps = request.txn.filter(isMicroOperation);
      const reads = [...new Set(steps.map(([, key]) => key))].map((key) => ['r', key, null]);
      const writes = steps
        .filter(([f]) => f !== 'r')
        .map(([f, key, value]) => [
          f,
          key,
          typeof value === 'number' ? REPEAT_OFFSET + value : `${JSON.stringify(value)} again`,
        ]);
      return { ...request, txn: [...reads, ...writes] };
    },
    check: (history, context) => ({
      ...checkStream(history, context.settings),
      messagesPerOperation: messagesPerOperation(history, context),
    }),
    checkStream,
  };
}

function transactionsVerdict(
  history: Iterable<HistoryEvent>,
  consistencyModels: readonly ConsistencyModel[],
): HistoryVerdict {
  const result = checkTransactions(history, { consistencyModels });
  return verdictOf(result, {
    ok: `${counted(result.committed, 'transaction')}, and no anomaly that ${consistencyModels.join(' or ')} forbids`,
    illegal: `the transactions violate ${consistencyModels.join(' or ')}`,
    unknown: 'no transaction committed',
  });
}
