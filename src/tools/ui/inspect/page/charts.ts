import { parseStatePath } from '../../../../core/util/state-paths.ts';

/** The drawings of charts. The build writes those of our own charts into the page; others are drawn when they appear. */

declare const CHART_DRAWINGS: { readonly [chart: string]: string };

declare global {
  /** Draws the definition of a chart as SVG. Undefined in pages that show only our own charts. */
  var drawDefinition: ((chart: string, definition: string) => Promise<string>) | undefined;
}

export type StateNode = {
  readonly id: string;
  readonly key: string;
  readonly children: readonly StateNode[];
};

type Drawing = { readonly svg: string; readonly states: readonly StateNode[] };

let tell = () => {};

/** Calls the listener whenever a chart was drawn. */
export function whenDrawn(listener: () => void): void {
  tell = listener;
}

const drawings = new Map<string, Drawing | null>();
const unfinished = new Set<string | undefined>();

/** Whether `drawingOf` is still at work on this definition. */
export function isBeingDrawn(definition: string | undefined): boolean {
  return unfinished.has(definition);
}

/**
 * The drawing of a chart, and its states as a tree; null if there is none yet.
 * @param definition of a chart that is not ours
 */
export function drawingOf(chart: string, definition: string | undefined): Drawing | null {
  const key = definition ?? chart;
  const known = drawings.get(key);
  if (known !== undefined) return known;
  const keep = (svg: string) => {
    const template = document.createElement('template');
    template.innerHTML = svg;
    const elements = [...template.content.querySelectorAll<SVGElement>('[data-state]')];
    const ids = new Set(elements.map(({ dataset }) => dataset.state ?? ''));
    const drawing = { svg, states: childrenOf(chart, [...ids]) };
    drawings.set(key, drawing);
    return drawing;
  };
  if (definition === undefined && Object.hasOwn(CHART_DRAWINGS, chart)) return keep(CHART_DRAWINGS[chart]!);
  drawings.set(key, null);
  if (definition !== undefined) {
    unfinished.add(definition);
    // A definition that XState refuses, with a plain Error, has no drawing. The page still lists the states of its actors.
    Promise.resolve()
      .then(() => globalThis.drawDefinition?.(chart, definition))
      .catch((error) => (error.name === 'Error' ? undefined : Promise.reject(error)))
      .then((svg) => svg === undefined || keep(svg))
      .finally(() => {
        unfinished.delete(definition);
        tell();
      });
  }
  return null;
}

/** The size of a drawing in pixels. */
export function sizeOf(svg: string): readonly [width: number, height: number] {
  const [, width = 1, height = 1] = (/width="([\d.]+)" height="([\d.]+)"/.exec(svg) ?? []).map(Number);
  return [width, height];
}

function childrenOf(parent: string, ids: readonly string[]): StateNode[] {
  return ids.flatMap((id) => {
    const keys = id.startsWith(`${parent}.`) ? parseStatePath(id.slice(parent.length + 1)) : [];
    return keys.length === 1 ? { id, key: keys[0]!, children: childrenOf(id, ids) } : [];
  });
}
