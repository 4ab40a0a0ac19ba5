import { type AnyStateMachine, createMachine } from 'xstate';
import { fromJson } from '../../../../../machines/util/parse-json.ts';
import { drawChart } from '../../charts/index.ts';

/** Draws charts that are not ours. In the live view this is a script of its own, because the library for layouts is large. */

export function drawDefinition(chart: string, text: string): Promise<string> {
  // The states of the drawing take the id of the chart. Targets and the events of timers keep that of the machine.
  return drawChart(Object.assign(createMachine(fromJson(text) as AnyStateMachine['config']), { id: chart }));
}

globalThis.drawDefinition = drawDefinition;
