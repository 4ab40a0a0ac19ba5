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

/** The workloads that a protocol in examples/protocols/ serves. The key-value stores are part of the node itself. */
export type LessonWorkload = Exclude<Workload, KeyValueWorkload>;
type KeyValueWorkload = 'lin-kv' | 'ryw-kv' | 'lww-kv';

/** Whether the nodes of this workload elect a leader and replicate a log. */
export function hasLog(workload: string): boolean {
  return workload === 'lin-kv' || workload === 'ryw-kv';
}

/** Whether one of the key-value stores serves this workload. */
export function isKeyValue(workload: string): workload is KeyValueWorkload {
  return hasLog(workload) || workload === 'lww-kv';
}
