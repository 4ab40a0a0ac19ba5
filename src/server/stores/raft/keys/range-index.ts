import type { Bytes, KeyRange } from '../../../../../machines/register/index.ts';
import { fmix32 } from '../../../../core/util/index.ts';

type TreeNode<T> = {
  readonly item: T;
  readonly range: KeyRange;
  /** Orders the ranges that begin at the same key. Its hash is the node's priority. */
  readonly serial: number;
  /** The greatest end of a range in this subtree. */
  maxEnd: KeyRange['to'];
  left: Tree<T>;
  right: Tree<T>;
};
type Tree<T> = TreeNode<T> | null;

/**
 * A set that finds the items whose ranges contain a key, in logarithmic time for each. It is an interval tree (Cormen
 * et al., third edition, section 14.3), balanced as a treap.
 */
export class RangeIndex<T extends { readonly range: KeyRange }> {
  readonly #nodesByItem = new Map<T, TreeNode<T>>();
  #root: Tree<T> = null;
  #lastSerial = 0;

  [Symbol.iterator](): Iterator<T> {
    return this.#nodesByItem.keys();
  }

  add(item: T): void {
    if (this.#nodesByItem.has(item)) return;
    const { range } = item;
    this.#lastSerial += 1;
    const node: TreeNode<T> = {
      item,
      range,
      serial: this.#lastSerial,
      maxEnd: range.to,
      left: null,
      right: null,
    };
    this.#nodesByItem.set(item, node);
    const [before, after] = split(this.#root, node);
    this.#root = join(join(before, node), after);
  }

  delete(item: T): void {
    const node = this.#nodesByItem.get(item);
    if (node === undefined) return;
    this.#nodesByItem.delete(item);
    this.#root = join(...split(this.#root, node));
  }

  find(key: Bytes): T[] {
    const matches: T[] = [];
    collectMatches(this.#root, key, matches);
    return matches;
  }
}

function collectMatches<T>(tree: Tree<T>, key: Bytes, matches: T[]): void {
  if (tree === null || !isBelow(key, tree.maxEnd)) return;
  collectMatches(tree.left, key, matches);
  if (key < tree.range.from) return;
  if (isBelow(key, tree.range.to)) matches.push(tree.item);
  collectMatches(tree.right, key, matches);
}

/** Returns the trees of the nodes before and after a node. Neither contains it. */
function split<T>(tree: Tree<T>, node: TreeNode<T>): [Tree<T>, Tree<T>] {
  if (tree === null) return [null, null];
  if (tree === node) return [tree.left, tree.right];
  const { from } = tree.range;
  if (from === node.range.from ? tree.serial < node.serial : from < node.range.from) {
    const [before, after] = split(tree.right, node);
    return [setChildren(tree, tree.left, before), after];
  }
  const [before, after] = split(tree.left, node);
  return [before, setChildren(tree, after, tree.right)];
}

function join<T>(before: Tree<T>, after: Tree<T>): Tree<T> {
  if (before === null || after === null) return before ?? after;
  if (fmix32(before.serial) > fmix32(after.serial))
    return setChildren(before, before.left, join(before.right, after));
  return setChildren(after, join(before, after.left), after.right);
}

function setChildren<T>(node: TreeNode<T>, left: Tree<T>, right: Tree<T>): TreeNode<T> {
  node.left = left;
  node.right = right;
  node.maxEnd = node.range.to;
  if (left !== null && isBelow(node.maxEnd, left.maxEnd)) node.maxEnd = left.maxEnd;
  if (right !== null && isBelow(node.maxEnd, right.maxEnd)) node.maxEnd = right.maxEnd;
  return node;
}

/** Whether a key is below the end of a range. Null stands for the end of all keys. */
function isBelow(key: Bytes | null, end: Bytes | null): boolean {
  return key !== null && (end === null || key < end);
}
