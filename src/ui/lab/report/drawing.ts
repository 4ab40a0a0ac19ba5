import { element, text } from '../../../util/html/markup.ts';
import { FIGURE_STYLE } from './style.ts';

/** A picture as SVG elements, in pixels from its top left corner. */
export type Drawing = {
  readonly width: number;
  readonly height: number;
  /** A description for screen readers. */
  readonly label: string;
  readonly content: string;
};

/** The smallest scale of a picture on a narrow page. At this scale, two lanes fit into 400 pixels. */
const READABLE = 0.72;
const PADDING = 20;
const TITLE = 42;

/** A picture in the page. On a narrow page it scrolls sideways, so that its text stays readable. */
export function inPage({ width, height, label, content }: Drawing): string {
  const style = `min-width:${Math.round(width * READABLE)}px`;
  const appearance = { viewBox: `0 0 ${width} ${height}`, style, role: 'img', 'aria-label': label };
  return `<div class="scroll">${element('svg', appearance, content)}</div>`;
}

/** A picture as a file of its own, on a card with a title. */
export function asFile(title: string, drawing: Drawing): string {
  const [width, height] = [drawing.width + 2 * PADDING, drawing.height + TITLE + PADDING];
  const size = { width, height };
  const parts = [
    element('style', {}, FIGURE_STYLE),
    element('rect', { class: 'card', ...size, rx: 10 }),
    text(PADDING, 28, title, 'title'),
    element('g', { transform: `translate(${PADDING} ${TITLE})` }, drawing.content),
  ];
  const appearance = { xmlns: 'http://www.w3.org/2000/svg', viewBox: `0 0 ${width} ${height}`, ...size };
  return `${element('svg', { ...appearance, role: 'img', 'aria-label': drawing.label }, parts.join(''))}\n`;
}
