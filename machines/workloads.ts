/** The workloads of a cluster. The workload decides which requests a node accepts, and the fields of its replies. */
export const WORKLOADS = [
  'lin-kv',
  'ryw-kv',
  'lww-kv',
  'echo',
  'unique-ids',
  'broadcast',
  'g-set',
  'g-counter',
  'pn-counter',
  'kafka',
  'txn-list-append',
  'txn-rw-register',
  'txn-read-committed',
] as const;
export type Workload = (typeof WORKLOADS)[number];

const WITH_LOG: ReadonlySet<string> = new Set<Workload>([
  'lin-kv',
  'ryw-kv',
  'kafka',
  'txn-list-append',
  'txn-rw-register',
]);

/** Whether the nodes of this workload elect a leader and replicate a log. */
export function hasLog(workload: string): boolean {
  return WITH_LOG.has(workload);
}

/** Whether a handler serves this workload (docs/handlers.md). The key-value stores are part of the node itself. */
export function hasHandler(workload: string): boolean {
  return workload !== 'lin-kv' && workload !== 'ryw-kv' && workload !== 'lww-kv';
}
