/**
 * Binary search: returns the first integer from `from` up to `to` for which `isBelow` is false, or `to` if there is none.
 * @param isBelow must be true up to some integer, and false from there on. It is never called with `to`
 */
export function bisect(from: number, to: number, isBelow: (position: number) => boolean): number {
  let low = from;
  for (let high = to; low < high;) {
    const middle = Math.floor((low + high) / 2);
    if (isBelow(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
