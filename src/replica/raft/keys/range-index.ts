import type { Bytes, KeyRange } from '../../../../machines/keys/values.ts';
import { fmix32 } from '../../../util/hash.ts';

type Node<T> = {
  readonly item: T;
  readonly range: KeyRange;
  /** Orders the ranges that begin at the same key. Its hash is the node's priority. */
  readonly serial: number;
  /** The greatest end of a range in this subtree. */
  end: KeyRange['to'];
  left: Tree<T>;
  right: Tree<T>;
};
type Tree<T> = Node<T> | null;

/**
 * A set that finds the items whose ranges contain a key, in logarithmic time for each. It is an interval tree (Cormen
 * et al., third edition, section 14.3), balanced as a treap.
 */
export class RangeIndex<T extends { readonly range: KeyRange }> {
  readonly #nodes = new Map<T, Node<T>>();
  #root: Tree<T> = null;
  #serial = 0;

  [Symbol.iterator](): Iterator<T> {
    return this.#nodes.keys();
  }

  add(item: T): void {
    if (this.#nodes.has(item)) return;
    const { range } = item;
    this.#serial += 1;
    const node: Node<T> = { item, range, serial: this.#serial, end: range.to, left: null, right: null };
    this.#nodes.set(item, node);
    const [before, after] = split(this.#root, node);
    this.#root = join(join(before, node), after);
  }

  delete(item: T): void {
    const node = this.#nodes.get(item);
    if (node === undefined) return;
    this.#nodes.delete(item);
    this.#root = join(...split(this.#root, node));
  }

  find(key: Bytes): T[] {
    const found: T[] = [];
    collect(this.#root, key, found);
    return found;
  }
}

function collect<T>(tree: Tree<T>, key: Bytes, found: T[]): void {
  if (tree === null || !isBelow(key, tree.end)) return;
  collect(tree.left, key, found);
  if (key < tree.range.from) return;
  if (isBelow(key, tree.range.to)) found.push(tree.item);
  collect(tree.right, key, found);
}

/** Returns the trees of the nodes before and after a node. Neither contains it. */
function split<T>(tree: Tree<T>, node: Node<T>): [Tree<T>, Tree<T>] {
  if (tree === null) return [null, null];
  if (tree === node) return [tree.left, tree.right];
  const { from } = tree.range;
  if (from === node.range.from ? tree.serial < node.serial : from < node.range.from) {
    const [before, after] = split(tree.right, node);
    return [link(tree, tree.left, before), after];
  }
  const [before, after] = split(tree.left, node);
  return [before, link(tree, after, tree.right)];
}

function join<T>(before: Tree<T>, after: Tree<T>): Tree<T> {
  if (before === null || after === null) return before ?? after;
  if (fmix32(before.serial) > fmix32(after.serial))
    return link(before, before.left, join(before.right, after));
  return link(after, join(before, after.left), after.right);
}

function link<T>(node: Node<T>, left: Tree<T>, right: Tree<T>): Node<T> {
  node.left = left;
  node.right = right;
  node.end = node.range.to;
  if (left !== null && isBelow(node.end, left.end)) node.end = left.end;
  if (right !== null && isBelow(node.end, right.end)) node.end = right.end;
  return node;
}

/** Null is the end of all keys. */
function isBelow(key: Bytes | null, end: Bytes | null): boolean {
  return key !== null && (end === null || key < end);
}
