/**
 * Pairs as many items of two lists as possible, with augmenting paths (Kuhn's algorithm). Earlier items of the first list
 * have priority, and items that all fit each other are paired in their order.
 * @returns the index of the partner of each item of the first list, or -1
 */
export function pairUp<A, B>(
  first: readonly A[],
  second: readonly B[],
  fits: (a: A, b: B) => boolean,
): number[] {
  const partners = first.map(() => -1);
  const owners = second.map(() => -1);
  const place = (index: number, tried: Set<number>): boolean => {
    const canTake = (other: number) => {
      if (tried.has(other) || !fits(first[index]!, second[other]!)) return false;
      tried.add(other);
      return owners[other]! < 0 || place(owners[other]!, tried);
    };
    let found = owners.findIndex((owner, other) => owner < 0 && canTake(other));
    if (found < 0) found = owners.findIndex((owner, other) => owner >= 0 && canTake(other));
    if (found >= 0) [partners[index], owners[found]] = [found, index];
    return found >= 0;
  };
  for (const index of first.keys()) place(index, new Set());
  return partners;
}
