import { PAGE_STYLE, withPlainColours } from '../../util/html/style.ts';

/** The style of the pictures, for light and dark mode. */
const PICTURES = `
text { font: 15px system-ui, sans-serif; fill: var(--ink); paint-order: stroke; stroke: var(--panel); stroke-width: 4px;
  stroke-linejoin: round; }
.node, .title { font-weight: 700; font-size: 18px; }
.time, .tick, .reading, text.read { fill: var(--soft); font-size: 14px; }
.stamp { fill: var(--soft); font: 13px ui-monospace, monospace; }
text.clock { fill: var(--fair); font-size: 14px; font-weight: 600; }
path.clock { stroke: var(--fair); stroke-width: 2; fill: none; }
.action, .shown { font-weight: 650; }
.lane, .grid { stroke: var(--line); stroke-width: 2; }
.message { stroke: var(--message); stroke-width: 1.4; }
.message.refused { stroke: var(--bad); stroke-dasharray: 4 3; }
.point { fill: var(--message); }
.write { fill: var(--accent); }
.delete { stroke: var(--ink); stroke-width: 2.5; fill: none; }
circle.ack { fill: none; stroke: var(--good); stroke-width: 2; }
text.ack, .shown { fill: var(--good); }
rect.read { fill: var(--panel); stroke: var(--soft); }
circle.refused { fill: none; stroke: var(--bad); stroke-width: 2; stroke-dasharray: 3 2; }
text.refused, text.lost, .lost .write { fill: var(--bad); }
.lost .ack { stroke: var(--bad); }
.sibling { fill: var(--sibling); }
.false { fill: var(--fair); }
`;

/** The style of a picture as a separate file. Its card is opaque, because a dark page may show it in light mode. */
export const FIGURE_STYLE = withPlainColours(`${PICTURES}.card { fill: var(--panel); }`);

/** The style of the whole page. */
export const STYLE = `${PAGE_STYLE}
h2 code { font-size: 0.55em; font-weight: 400; color: var(--soft); margin-left: 0.5rem; }
.lead, .question, .lesson, .note { max-width: 60rem; }
.question { font-style: italic; }
.lesson { border-left: 4px solid var(--accent); padding-left: 0.9rem; }
table { border-collapse: collapse; min-width: 62rem; width: 100%; }
small { display: block; font-weight: 400; color: var(--soft); font-size: 0.78rem; line-height: 1.35; }
tbody th { min-width: 13rem; }
td a { font-weight: 600; white-space: nowrap; }
.cards { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(100%, 36rem), 1fr)); gap: 1.2rem; }
figure:target { outline: 3px solid var(--accent); outline-offset: 3px; }
figure svg { width: 100%; height: auto; display: block; }
figure .note { margin: 0.8rem 0 0.4rem; padding-left: 1.2rem; font-size: 1rem; line-height: 1.4; }
${PICTURES}`;
