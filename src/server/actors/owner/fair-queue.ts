import { invariant } from '../../../../machines/util/index.ts';
import { TransientMap } from '../../../core/util/index.ts';

/** Names a source of work, from the general to the specific, such as `['timer', 'order']`. */
export type Flow = readonly string[];

/** The flows with a common prefix. Only a complete flow has items. */
type Branch<T> = {
  readonly flow: Flow;
  readonly parent: Branch<T> | null;
  /** In the order in which they are served. */
  readonly children: TransientMap<string, Branch<T>>;
  readonly items: Set<T>;
  /** The virtual time of its parent at which its next turn is due. */
  dueMs: number;
  /** The time that a child would have used by now, if it had always had an equal share. */
  virtualMs: number;
  /** The due times of the children that have used more than their share, and have no items now. */
  debts: Map<string, number> | null;
};

/** An item waits in at most this many sibling flows, because one actor can have thousands of senders. */
const MAX_SIBLINGS = 4;
/** Flows whose turns are at most this far apart are served together. */
const QUANTUM_MS = 25;

/**
 * A hierarchical round-robin queue. At each level the flows take turns, so neither a flow with many items nor a group of
 * many flows starves the others. An item can wait in several flows, and is served by the first that reaches it.
 *
 * If `serve` is told how long the work took, the flows below the top level share that time instead: the one that has used
 * the least goes first (Goyal et al. 1996, "Start-time Fair Queueing", with the virtual time of Bennett and Zhang's WF²Q+).
 */
export class FairQueue<T> {
  readonly #root = createBranch<T>([], null);
  readonly #branchesByItem = new TransientMap<T, Branch<T>[]>();
  readonly #inFlight = new Map<string, number>();
  readonly #quotas: readonly number[];

  /** @param quotas for each level, the work in flight at which a flow is skipped. See `charge` */
  constructor(quotas: readonly number[] = []) {
    this.#quotas = quotas;
  }

  get size(): number {
    return this.#branchesByItem.size;
  }

  has(item: T): boolean {
    return this.#branchesByItem.has(item);
  }

  add(item: T, flow: Flow): void {
    const branches = this.#branchesByItem.get(item) ?? [];
    let branch = this.#root;
    for (const key of flow) {
      if (branches.length >= MAX_SIBLINGS && countChildBranches(branch, branches) === MAX_SIBLINGS) return;
      if (!branch.children.has(key)) branch.children.set(key, createBranch([...branch.flow, key], branch));
      branch = branch.children.get(key)!;
    }
    if (branch.items.has(item)) return;
    branch.items.add(item);
    branches.push(branch);
    this.#branchesByItem.set(item, branches);
  }

  delete(item: T): void {
    for (let branch of this.#branchesByItem.get(item) ?? []) {
      branch.items.delete(item);
      for (; branch.parent !== null && branch.items.size + branch.children.size === 0; branch = branch.parent)
        removeBranch(branch, branch.parent);
    }
    this.#branchesByItem.delete(item);
  }

  /** Returns up to `limit` items with their flows: all of the first flow, then the next if it is due. They stay queued. */
  peek(limit: number): ReadonlyMap<T, Flow> {
    const found = new Map<T, Flow>();
    const visit = (branch: Branch<T>) => {
      const { flow, items } = branch;
      const quota = this.#quotas[flow.length - 1];
      if (quota !== undefined && (this.#inFlight.get(flow.join('/')) ?? 0) >= quota) return;
      for (const item of items) {
        if (found.size >= limit) return;
        if (!found.has(item)) found.set(item, flow);
      }
      for (const child of orderChildren(branch)) {
        if (found.size >= limit) return;
        visit(child);
      }
    };
    visit(this.#root);
    return found;
  }

  /**
   * Removes an item that has been served, and moves its flow behind the others at each level.
   * @param ms how long its work took
   */
  serve(item: T, flow: Flow, ms = 0): void {
    let branch = this.#root;
    for (const key of flow) {
      const { children } = branch;
      const child = children.get(key);
      if (child === undefined) break;
      if (children.size > 1 && children.delete(key)) children.set(key, child);
      if (branch !== this.#root) {
        child.dueMs += ms;
        branch.virtualMs += ms / children.size;
      }
      branch = child;
    }
    this.delete(item);
  }

  /**
   * Shortens the wait of the flows that have used more than their share, by a time in which no work was done. Otherwise
   * they would wait many times too long for a flow whose items take little time, but arrive without a gap.
   */
  noteIdleTime(ms: number): void {
    if (ms > 0) for (const branch of this.#root.children.values()) advanceFlows(branch, ms);
  }

  /** Serves and returns the next item of a flow that is below its quotas. */
  take(): readonly [T, Flow] | undefined {
    const [next] = this.size === 0 ? [] : this.peek(1);
    if (next !== undefined) this.serve(...next);
    return next;
  }

  /** Adds to a flow's work in flight. The amount is negative when work ends. */
  charge(flow: Flow, amount: number): void {
    for (let length = 1; length <= flow.length; length += 1) {
      const key = flow.slice(0, length).join('/');
      const total = (this.#inFlight.get(key) ?? 0) + amount;
      invariant(total >= 0, 'a flow ends only work that it has begun');
      if (total === 0) this.#inFlight.delete(key);
      else this.#inFlight.set(key, total);
    }
  }
}

function countChildBranches<T>(branch: Branch<T>, branches: readonly Branch<T>[]): number {
  return branches.filter(({ parent }) => parent === branch).length;
}

function createBranch<T>(flow: Flow, parent: Branch<T> | null): Branch<T> {
  const key = flow.at(-1)!;
  const dueMs = Math.max(parent?.virtualMs ?? 0, parent?.debts?.get(key) ?? 0);
  parent?.debts?.delete(key);
  return { flow, parent, children: new TransientMap(), items: new Set(), dueMs, virtualMs: 0, debts: null };
}

/** A flow that sends one item at a time is often empty. It must not get a new share each time. */
function removeBranch<T>({ flow, dueMs }: Branch<T>, parent: Branch<T>): void {
  const key = flow.at(-1)!;
  parent.children.delete(key);
  if (parent.children.size === 0) parent.debts = null;
  else if (dueMs > parent.virtualMs) {
    parent.debts ??= new Map();
    parent.debts.set(key, dueMs);
  }
}

/** Moves the flows that are due first towards the others, by up to `ms` at each level. */
function advanceFlows<T>(branch: Branch<T>, ms: number): void {
  const { children } = branch;
  if (branch.virtualMs === 0 || children.size === 0) return;
  let firstMs = Number.POSITIVE_INFINITY;
  for (const { dueMs } of children.values()) firstMs = Math.min(firstMs, dueMs);
  branch.virtualMs = Math.max(branch.virtualMs, firstMs + ms);
  for (const child of children.values()) {
    child.dueMs = Math.max(child.dueMs, firstMs + ms);
    advanceFlows(child, ms);
  }
}

/** Returns the children whose turns are due, in order, and advances the virtual time to the first of them. */
function orderChildren<T>(branch: Branch<T>): Iterable<Branch<T>> {
  if (branch.virtualMs === 0 || branch.children.size === 0) return branch.children.values();
  const ordered = [...branch.children.values()].sort((a, b) => a.dueMs - b.dueMs);
  branch.virtualMs = Math.max(branch.virtualMs, ordered[0]!.dueMs);
  for (const [key, dueMs] of branch.debts ?? []) if (dueMs <= branch.virtualMs) branch.debts!.delete(key);
  return ordered.filter(({ dueMs }) => dueMs <= ordered[0]!.dueMs + QUANTUM_MS);
}
