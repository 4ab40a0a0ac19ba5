import { createHash } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import * as v from 'valibot';
import {
  isSingleKey,
  type KeyRange,
  type KeyValue,
  rangeOfKey,
  rangeOfPrefix,
  viewOf,
} from '../../../machines/register/index.ts';
import { fromJson, type Json } from '../../../machines/util/index.ts';
import type { KeyEntry } from '../../core/replica/raft/registers/index.ts';
import type { Sliced } from '../../core/util/index.ts';
import { bytesToText, inBrief } from '../../core/wire/index.ts';
import { parseBody } from '../actors/model/bodies.ts';
import type { AuditEntry } from '../http/audit-log.ts';
import type { Question } from '../http/authorization.ts';
import { parseIndex, parseKeyParameter, parseQuery } from '../http/headers.ts';
import { type COMPARISON, type STEP, TRANSACTION } from '../http/request-bodies.ts';
import { addClientResource, type RouteContext } from '../http/route-context.ts';
import { failure, refuseConditions } from '../http/route-helpers.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import { malformed } from '../util/http-error.ts';
import {
  type Comparison,
  isReadOnly,
  type KeyTransaction,
  listSteps,
  type StepResult,
  type TransactionResult,
  type TransactionStep,
  transactionOf,
} from '../wire/transactions.ts';
import { admitLease, discloseLease } from './lease-routes.ts';
import { awaitReadable, commit, readInSlices } from './raft-requests.ts';

/** `POST /txn`, and the deletion of a prefix, which is a transaction of one step. */

export function addTransactionRoute(routes: RouteContext, node: ServedNode): void {
  const POST = async (request: FastifyRequest, reply: FastifyReply) => {
    parseQuery(request, []);
    const { result, index } = await run(routes, node, parseTransaction(request), request);
    reply.header('actorum-index', index);
    const isChecked = routes.bindHook(request) !== null;
    const showLease = (id: string) => discloseLease(node, id, isChecked);
    return { ...formatResult(result, showLease), index };
  };
  addClientResource(routes, '/txn', { POST }, { POST: 'read' });
}

/** Handles `DELETE /kv?prefix=P`. */
export async function deletePrefix(
  routes: RouteContext,
  node: ServedNode,
  request: FastifyRequest,
  reply: FastifyReply,
) {
  parseQuery(request, ['prefix'], ['prefix']);
  const prefix = parseKeyParameter(request, 'prefix');
  if (prefix === '')
    throw malformed('prefix is empty; name the keys to delete, as in DELETE /kv?prefix=jobs/');
  const step = { type: 'delete', range: rangeOfPrefix(prefix), returnsPrevious: false } as const;
  const { result, index } = await run(routes, node, transactionOf(step), request);
  reply.header('actorum-index', index);
  return { ...formatResult(result.results[0]!), index };
}

async function run(
  routes: RouteContext,
  node: ServedNode,
  transaction: KeyTransaction,
  request: FastifyRequest,
): Promise<{ readonly result: TransactionResult; readonly index: number }> {
  refuseConditions(request);
  const isRead = isReadOnly(transaction);
  if (!isRead) routes.authorizeClient(request, 'write');
  const scope = await askHook(routes, node, transaction, request);
  if (isRead) {
    await awaitReadable(node, parseIndex(request.headers['actorum-index'], 'Actorum-Index'));
    return readInSlices(node, query(node, transaction));
  }
  const committed = commit(node, transaction, request, `/txn/${scope ?? ''}`, scope !== null).then(
    ({ outcome, index }) => {
      if (outcome.type !== 'txn_ok') throw failure(outcome);
      return { result: fromJson(outcome.result) as TransactionResult, index };
    },
  );
  if (listPrefixDeletions(transaction).length === 0) return committed;
  return routes.audit(request, (response) => listPrefixDeletions(transaction, response?.result), committed);
}

/** Lists the prefix deletions in the branch that a transaction has taken, or in both if its result is unknown. */
function listPrefixDeletions(transaction: KeyTransaction, result?: TransactionResult): readonly AuditEntry[] {
  const taken = result?.succeeded ? transaction.success : transaction.failure;
  return (result === undefined ? listSteps(transaction) : taken).flatMap((step) =>
    step.type === 'delete' && !isSingleKey(step.range)
      ? [{ action: 'kv.deletePrefix', key: bytesToText(step.range.from) }]
      : [],
  );
}

function* query(node: ServedNode, transaction: KeyTransaction) {
  const index = node.status().revision;
  const result = yield* node.keys.query(transaction);
  if (result.type === 'error') throw failure(result);
  return { result, index };
}

/** Yields the keys of a range, page by page. Each page shows the state at the time when it is read. */
async function* listKeys(node: ServedNode, { from, to }: KeyRange): AsyncIterable<string> {
  for (let next: string | null = from; next !== null;) {
    const range: KeyRange = { from: next, to };
    const page = await readInSlices(
      node,
      node.keys.view((keys) => takeEntries(keys.walk(range))),
    );
    if (!Array.isArray(page)) throw failure(page);
    for (const [key] of page) yield bytesToText(key);
    next = page.length < PAGE_KEYS ? null : `${page.at(-1)?.[0]}\0`;
  }
}

const PAGE_KEYS = 256;

function* takeEntries(entries: Iterable<KeyEntry>): Sliced<KeyEntry[]> {
  const page: KeyEntry[] = [];
  for (const entry of entries) {
    if (entry[1] !== undefined && page.push(entry) === PAGE_KEYS) break;
    yield 1;
  }
  return page;
}

/**
 * Asks the `authorize` hook about everything that either branch touches.
 * @returns a name for those keys, or null without a hook. Only clients with the same access share idempotency keys
 */
async function askHook(
  routes: RouteContext,
  node: ServedNode,
  transaction: KeyTransaction,
  request: FastifyRequest,
): Promise<string | null> {
  const ask = routes.bindHook(request);
  if (ask === null) return null;
  const steps = listSteps(transaction);
  const questions = [
    ...transaction.compare.map(({ range }) => questionToRead(range)),
    ...steps.flatMap(questionsOf),
  ];
  for (const question of questions)
    await (question.action === 'lease.use' ? admitLease(node, ask, question.lease) : ask(question));
  for (const step of steps) {
    if (step.type !== 'delete' || isSingleKey(step.range)) continue;
    // A hook that protects single keys must not be bypassed by a prefix.
    await awaitReadable(node, null);
    for await (const key of listKeys(node, step.range)) await ask({ action: 'kv.write', key });
  }
  return createHash('sha256').update(JSON.stringify(questions)).digest('base64url');
}

function questionToRead(range: KeyRange): Question {
  return { action: isSingleKey(range) ? 'kv.read' : 'kv.list', key: bytesToText(range.from) };
}

function questionsOf(step: Exclude<TransactionStep, KeyTransaction>): Question[] {
  if (step.type === 'get') return [questionToRead(step.range)];
  if (step.type === 'delete')
    return [
      { action: isSingleKey(step.range) ? 'kv.write' : 'kv.deletePrefix', key: bytesToText(step.range.from) },
    ];
  const write = { action: 'kv.write', key: bytesToText(step.key) } as const;
  return step.lease === null ? [write] : [write, { action: 'lease.use', lease: step.lease }];
}

function parseTransaction(request: FastifyRequest): KeyTransaction {
  const body = parseBody(request.body);
  if (Array.isArray(body)) throw malformed('the body is a list; put the steps into its field success');
  const parsed = v.safeParse(TRANSACTION, body, { abortEarly: true });
  if (!parsed.success) {
    const [issue] = parsed.issues;
    const given = issue.input === undefined ? 'missing' : inBrief(issue.input);
    const found = issue.expected === 'never' ? 'unknown' : given;
    throw malformed(`${v.getDotPath(issue) ?? 'the body'} is ${found}; expected ${issue.message}`);
  }
  const { output } = parsed;
  return {
    type: 'txn',
    compare: output.compare.map((one, i) => toComparison(one, `compare.${i}`)),
    success: output.success.map((one, i) => toStep(one, `success.${i}`)),
    failure: output.failure.map((one, i) => toStep(one, `failure.${i}`)),
  };
}

function toComparison(
  { key, prefix, operator, ...fields }: v.InferOutput<typeof COMPARISON>,
  path: string,
): Comparison {
  const common = { range: toRange({ key, prefix }, path), operator };
  if (Object.keys(fields).length !== 1)
    throw malformed(`${path} must have exactly one of index, created, version, value and lease`);
  if (fields.index !== undefined) return { ...common, field: 'written', operand: fields.index };
  if (fields.created !== undefined) return { ...common, field: 'created', operand: fields.created };
  if (fields.version !== undefined) return { ...common, field: 'version', operand: fields.version };
  if (operator === '<' || operator === '>')
    throw malformed(`${path}.operator is "${operator}"; a value or a lease takes only = and !=`);
  if (fields.lease !== undefined) return { ...common, field: 'lease', operand: fields.lease };
  return { ...common, field: 'value', operand: { value: fields.value as Json, encoding: null } };
}

function toStep(step: v.InferOutput<typeof STEP>, path: string): TransactionStep {
  if (step.type === 'put') {
    const content = { value: step.value, encoding: null };
    return { type: 'put', key: step.key, content, lease: step.lease ?? null, returnsPrevious: false };
  }
  const range = toRange(step, path);
  if (step.type === 'delete') return { type: 'delete', range, returnsPrevious: false };
  return {
    type: 'get',
    range,
    returns: 'values',
    ...(step.limit !== undefined && { limit: step.limit }),
    ...(step.contenders && { contenders: true }),
  };
}

function toRange(
  { key, prefix }: { key?: string | undefined; prefix?: string | undefined },
  path: string,
): KeyRange {
  if (key !== undefined && prefix === undefined) return rangeOfKey(key);
  if (prefix !== undefined && key === undefined) return rangeOfPrefix(prefix);
  throw malformed(`${path} must have either a key or a prefix`);
}

function formatResult(result: StepResult, showLease = (id: string) => id): object {
  switch (result.type) {
    case 'txn':
      return {
        succeeded: result.succeeded,
        results: result.results.map((one) => formatResult(one, showLease)),
      };
    case 'get':
      return {
        items: result.items.map((item) => formatItem(item, item.lease && showLease(item.lease))),
        count: result.count,
      };
    case 'put':
      return {};
    case 'delete':
      return { deleted: result.count };
  }
}

function formatItem(item: KeyValue, lease: string | null): object {
  const { written: index, created, version } = item;
  return { key: bytesToText(item.key), value: viewOf(item), index, created, version, lease };
}
