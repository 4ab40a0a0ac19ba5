import { element, text } from '../../html/markup.ts';
import { type Drawing, svg } from '../../html/plot.ts';
import { FIGURE_STYLE } from './style.ts';

/** The smallest scale of a picture on a narrow page. At this scale, two lanes fit into 400 pixels. */
const READABLE = 0.72;
const PADDING = 20;
const TITLE = 42;
const TITLE_LETTER = 11;

/** A picture in the page. On a narrow page it scrolls sideways, so that its text stays readable, and says so. */
export function inPage(drawing: Drawing): string {
  const hint = '<p class="scroll-hint">Scroll sideways for the rest →</p>';
  return `<div style="--least:${Math.round(drawing.width * READABLE)}px">${hint}<div class="scroll">${svg(drawing, {})}</div></div>`;
}

/** A picture as a file of its own, on a card with a title. */
export function toStandaloneSvg(title: string, drawing: Drawing): string {
  const width = Math.max(drawing.width, title.length * TITLE_LETTER);
  const size = { width: width + 2 * PADDING, height: drawing.height + TITLE + PADDING };
  const parts = [
    element('style', {}, FIGURE_STYLE),
    element('rect', { class: 'card', ...size, rx: 10 }),
    text(PADDING, 28, title, 'title'),
    element('g', { transform: `translate(${PADDING} ${TITLE})` }, drawing.content),
  ];
  return `${svg({ ...size, label: drawing.label, content: parts.join('') }, { xmlns: 'http://www.w3.org/2000/svg' })}\n`;
}
