/** What the server uses of this folder. */

export { RunPage, usePlayback } from './app.tsx';
export { Drawing, Zoom } from './chart.tsx';
export { drawingOf } from './charts.ts';
export { Fields } from './context.tsx';
export { drawDefinition } from './draw.ts';
export { keepFocus } from './focus.ts';
export { useMoves } from './frames.tsx';
export { eventTypeText, stateText, tint } from './labels.ts';
export { useKeys } from './playback-buttons.tsx';
export { Player } from './player.ts';
export { listenTo } from './source.ts';
export { FIRST_VIEW } from './view.ts';
