import { createMachine } from 'xstate';
import { drawChart } from '../../charts/index.ts';

/** Draws charts that are not ours. In the live view this is a script of its own, because the library for layouts is large. */

export function drawDefinition(chart: string, text: string): Promise<string> {
  const { id = chart } = JSON.parse(text);
  // Machines with the same id have charts with different ones. Targets may contain the machine's id.
  const definition = JSON.parse(text, (_, value) =>
    value === `#${id}` || String(value).startsWith(`#${id}.`)
      ? `#${chart}${value.slice(id.length + 1)}`
      : value,
  );
  return drawChart(createMachine({ ...definition, id: chart }));
}

globalThis.drawDefinition = drawDefinition;
