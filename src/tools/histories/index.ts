/**
 * Checkers for histories. They read the operations of clients with their replies, and decide
 * whether registers are linearizable and sessions keep their guarantees. Others check transactions, logs, sets,
 * counters and ids. They share no code with the system that they check.
 *
 * @example
 * const events = parseHistory(readFileSync('history.jsonl', 'utf8'), 'history.jsonl');
 * const { verdict, reason, keys } = checkLinearizability(events);
 * for (const key of keys) if (key.violation) console.log(key.violation.text);
 */
export { type Contradiction, contradictionsIn, lossesIn, wrongEndsIn } from './contradictions.ts';
export { type CounterResult, checkCounter } from './counter.ts';
export type { Violation } from './explanation.ts';
export type { HistoryEvent, Json } from './history.ts';
export { HistoryError, hasDefiniteResult, KEY_DOES_NOT_EXIST, PRECONDITION_FAILED } from './history.ts';
export { checkIndices, type IndicesResult } from './indices.ts';
export { checkKafka, type KafkaResult, type Offsets, type Polled } from './kafka.ts';
export type { LinearizabilityOptions, LinearizabilityResult } from './linearizability.ts';
export { checkLinearizability, linearizableEvents } from './linearizability.ts';
export type { Circumstances } from './lost-writes.ts';
export { operations, type RecordedOperation } from './operations.ts';
export { parseHistory, readHistory } from './parse.ts';
export type { CheckResult } from './problems.ts';
export type { Guarantee, SessionsOptions, SessionsResult } from './sessions.ts';
export { checkSessions, GUARANTEES } from './sessions.ts';
export { checkSet, type SetResult } from './set.ts';
export { checkLostWrites, type LostWritesOptions, type LostWritesResult } from './survival.ts';
export type { TransactionsOptions, TransactionsResult } from './transactions/check.ts';
export { checkTransactions } from './transactions/check.ts';
export { CONSISTENCY_MODELS, type ConsistencyModel } from './transactions/models.ts';
export type { MicroOperation } from './transactions/transaction.ts';
export { checkUniqueIds, type UniqueIdsResult } from './unique-ids.ts';
