import type { Format } from './format.ts';
import { html } from './html.ts';
import { json } from './json.ts';
import { mermaid } from './mermaid.ts';
import { png } from './png.ts';
import { svg } from './svg.ts';
import { xstate } from './xstate.ts';

/** All formats, the default first. */
export const FORMATS: readonly Format[] = [mermaid, svg, png, json, xstate, html];
