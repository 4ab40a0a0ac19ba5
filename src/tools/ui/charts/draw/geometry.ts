/** Sizes and positions, in pixels from the upper left corner of a drawing. */

export type Size = { readonly width: number; readonly height: number };
export type Point = { readonly x: number; readonly y: number };
export type Rect = Point & Size;

export function moved<T extends Point>(point: T, by: Point): T {
  return { ...point, x: point.x + by.x, y: point.y + by.y };
}

/** Whether two boxes overlap by more than their borders. */
export function overlap(a: Rect, b: Rect): boolean {
  return a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
}

/** The box between two corners. */
export function spanned(a: Point, b: Point): Rect {
  const [x, y] = [Math.min(a.x, b.x), Math.min(a.y, b.y)];
  return { x, y, width: Math.abs(a.x - b.x), height: Math.abs(a.y - b.y) };
}

/** The least length of a segment. Shorter ones come from rounding, and are removed. */
const JOG = 3;

/** Simplifies a line with right angles: removes points that are not corners, and very short segments at the ends. */
export function straightened(line: readonly Point[]): readonly Point[] {
  const bends = line.filter((here, index) => !isOnTheWay(line[index - 1], here, line[index + 1]));
  return withoutJog(withoutJog(bends).toReversed()).toReversed();
}

function isOnTheWay(before: Point | undefined, here: Point, after: Point | undefined): boolean {
  if (before === undefined || after === undefined) return false;
  const isUpright = Math.abs(before.x - here.x) < 0.1 && Math.abs(here.x - after.x) < 0.1;
  const isLevel = Math.abs(before.y - here.y) < 0.1 && Math.abs(here.y - after.y) < 0.1;
  return isUpright || isLevel;
}

function withoutJog(line: readonly Point[]): readonly Point[] {
  const [a, b, c, ...rest] = line;
  if (a === undefined || b === undefined || c === undefined || rest.length === 0) return line;
  if (distance(b, c) >= JOG) return line;
  const isUpright = Math.abs(a.x - b.x) < Math.abs(a.y - b.y);
  return [isUpright ? { x: c.x, y: a.y } : { x: a.x, y: c.y }, ...rest];
}

/** The parts of a line with right angles that are outside a box. */
export function outside(line: readonly Point[], box: Rect): Point[][] {
  const parts: Point[][] = [line.slice(0, 1)];
  for (const [index, to] of line.slice(1).entries()) {
    const from = line[index]!;
    if (overlap(spanned(from, to), box)) {
      parts.at(-1)!.push(nearestIn(box, from));
      parts.push([nearestIn(box, to)]);
    }
    parts.at(-1)!.push(to);
  }
  return parts.filter((part) => part.some((point) => distance(point, nearestIn(box, point)) > 0));
}

function nearestIn({ x, y, width, height }: Rect, point: Point): Point {
  return { x: Math.min(Math.max(point.x, x), x + width), y: Math.min(Math.max(point.y, y), y + height) };
}

export function distance(a: Point, b: Point): number {
  return Math.hypot(b.x - a.x, b.y - a.y);
}
