import type { Json, OperationOf } from 'actorum/protocol';

/**
 * The registers of `lin-kv` for clients that retry. Each client numbers its commands, and the store remembers the result
 * of the latest one (Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 6.3).
 */

export type Request = OperationOf<'lin-kv'>;
export type Command = { client: string; seq: number; request: Request };
export type Result =
  { type: 'read_ok'; value: Json } | { type: 'write_ok' | 'cas_ok' } | { type: 'error'; code: number };

export type Store = {
  /** The values, by the JSON of their keys. */
  values: Record<string, Json>;
  /** The latest command of each client. */
  sessions: Record<string, { seq: number; result: Result }>;
};

export const EMPTY: Store = { values: {}, sessions: {} };

const KEY_DOES_NOT_EXIST = 20;
const PRECONDITION_FAILED = 22;

/** Executes a command, unless the store has executed it or a later one of its client. */
export function executeOnce(store: Store, command: Command): Store {
  const latestSeq = store.sessions[command.client]?.seq ?? 0;
  return command.seq <= latestSeq ? store : execute(store, command);
}

export function execute({ values, sessions }: Store, { client, seq, request }: Command): Store {
  const key = JSON.stringify(request.key);
  const { result, written } = evaluate(request, values[key]);
  return {
    values: written === undefined ? values : { ...values, [key]: written },
    sessions: { ...sessions, [client]: { seq, result } },
  };
}

function evaluate(request: Request, value: Json | undefined): { result: Result; written?: Json } {
  if (request.type === 'write') return { result: { type: 'write_ok' }, written: request.value };
  if (value === undefined) return { result: { type: 'error', code: KEY_DOES_NOT_EXIST } };
  if (request.type === 'read') return { result: { type: 'read_ok', value } };
  if (JSON.stringify(value) !== JSON.stringify(request.from))
    return { result: { type: 'error', code: PRECONDITION_FAILED } };
  return { result: { type: 'cas_ok' }, written: request.to };
}
