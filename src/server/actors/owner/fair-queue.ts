import { invariant } from '../../../../machines/assert.ts';
import { TransientMap } from '../../../util/transient-map.ts';

/** Names a source of work, from the general to the specific, such as `['timer', 'order']`. */
export type Flow = readonly string[];

/** The flows with a common prefix. Only a complete flow has items. */
type Branch<T> = {
  readonly flow: Flow;
  readonly parent: Branch<T> | null;
  /** In the order in which they are served. */
  readonly children: TransientMap<string, Branch<T>>;
  readonly items: Set<T>;
};

/** An item waits in at most this many sibling flows, because one actor can have thousands of senders. */
const MAX_SIBLINGS = 4;

/**
 * A hierarchical round-robin queue. At each level the flows take turns, so neither a flow with many items nor a group of
 * many flows starves the others. An item can wait in several flows, and is served by the first that reaches it.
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
        branch.parent.children.delete(branch.flow.at(-1)!);
    }
    this.#branchesByItem.delete(item);
  }

  /** Returns up to `limit` items with their flows: all of the first flow, then those of the next. They stay queued. */
  peek(limit: number): ReadonlyMap<T, Flow> {
    const found = new Map<T, Flow>();
    const visit = ({ flow, items, children }: Branch<T>) => {
      const quota = this.#quotas[flow.length - 1];
      if (quota !== undefined && (this.#inFlight.get(flow.join('/')) ?? 0) >= quota) return;
      for (const item of items) {
        if (found.size >= limit) return;
        if (!found.has(item)) found.set(item, flow);
      }
      for (const child of children.values()) {
        if (found.size >= limit) return;
        visit(child);
      }
    };
    visit(this.#root);
    return found;
  }

  /** Removes an item that has been served, and moves its flow behind the others at each level. */
  serve(item: T, flow: Flow): void {
    this.delete(item);
    let { children } = this.#root;
    for (const key of flow) {
      const child = children.get(key);
      if (child === undefined) return;
      if (children.size > 1 && children.delete(key)) children.set(key, child);
      children = child.children;
    }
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
  return { flow, parent, children: new TransientMap(), items: new Set() };
}
