import { PAGE_STYLE, withPlainColours } from '../../html/style.ts';

/** The style of the pictures, for light and dark mode. */
const PICTURES = `
text { font: 15px system-ui, sans-serif; fill: var(--ink); paint-order: stroke; stroke: var(--panel); stroke-width: 4px;
  stroke-linejoin: round; }
.title { font-weight: 700; font-size: 18px; }
.tick { fill: var(--soft); font-size: 14px; }
.grid, .lifeline { stroke: var(--line); stroke-width: 2; }
.lamport .tick, .lamport .row-name { font-size: 12px; }
.lamport .said { font: 12px ui-monospace, monospace; fill: currentColor; stroke: none; }
.lamport .row-name, .lamport .end .said { font-weight: 700; }
.lamport .later { font-style: italic; }
.lamport .end { color: var(--ink); }
.lamport .plain { color: var(--soft); }
.lamport .write { color: var(--accent); }
.lamport .good { color: var(--good); }
.lamport .fair { color: var(--fair); }
.lamport .bad { color: var(--bad); }
.lamport .sibling { color: var(--sibling); }
`;

/** The style of a picture as a separate file. Its card is opaque, because a dark page may show it in light mode. */
export const FIGURE_STYLE = withPlainColours(`${PICTURES}.card { fill: var(--panel); }`);

/** The style of the whole page. */
export const LAB_STYLE = `${PAGE_STYLE}
h2 code { font-size: 0.55em; font-weight: 400; color: var(--soft); margin-left: 0.5rem; }
.lead, .question, .lesson, .note { max-width: 60rem; }
.question { font-style: italic; }
.lesson { border-left: 4px solid var(--accent); padding-left: 0.9rem; }
table { border-collapse: collapse; width: 100%; }
small { display: block; font-weight: 400; color: var(--soft); font-size: 0.78rem; line-height: 1.35; }
tbody th { width: 26%; }
td a { font-weight: 600; }
td small { display: none; }
@media (max-width: 70rem) {
  thead { display: none; }
  tbody tr { display: grid; grid-template-columns: repeat(auto-fill, minmax(6.5rem, 1fr)); padding: 0.5rem 0;
    border-bottom: 1px solid var(--line); }
  tbody th { grid-column: 1 / -1; width: auto; }
  tbody th, td { border: 0; padding: 0.25rem 0.5rem 0.25rem 0; }
  td small { display: block; }
}
.demonstration { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 27rem), 1fr)); gap: 1.2rem; }
.cards { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(100%, 36rem), 1fr)); gap: 1.2rem; }
.demonstration figcaption { flex-direction: column; }
figure:target { outline: 3px solid var(--accent); outline-offset: 3px; }
figure svg { width: 100%; min-width: var(--least); height: auto; display: block; }
figure > div { container-type: inline-size; }
/* It has a height only if its picture is wider than the figure. */
.scroll-hint { max-height: clamp(0px, (var(--least) - 100cqw) * 100, 2em); margin: 0; overflow: hidden;
  color: var(--soft); font-size: 0.8rem; text-align: right; }
figure svg:has(.lamport) { max-width: 36rem; }
figure .note { margin: 0.8rem 0 0.4rem; padding-left: 1.2rem; font-size: 1rem; line-height: 1.4; }
${PICTURES}`;
