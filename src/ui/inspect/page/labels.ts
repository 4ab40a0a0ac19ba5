import type { Json } from '../../../../machines/json.ts';
import { durationText } from '../../../runtime/introspection/labels.ts';
import type { StateValue } from '../../../trace/format.ts';
import { activeIds } from '../../../trace/world.ts';

/** The innermost active states: `leader.serving`, or `bold.on, italic.off` in parallel states. */
export function stateText(chart: string, state: StateValue): string {
  const ids = activeIds(chart, state).slice(1);
  const inner = ids.filter((id) => !ids.some((other) => other.startsWith(`${id}.`)));
  return inner.map((id) => id.slice(chart.length + 1)).join(', ');
}

/** An event's type for people. XState's own types contain the ids of actors and states. */
export function eventTypeText(type: string): string {
  const [, kind = '', rest = ''] = /^xstate\.([a-z]+)\.?(.*)$/.exec(type) ?? [];
  if (kind === '') return type;
  if (kind === 'init') return 'start';
  if (kind !== 'after') return /^(promise|observable)$/.test(kind) ? rest : kind;
  const [delay = ''] = rest.split('.');
  return `after ${Number.isNaN(Number(delay)) ? delay : durationText(Number(delay))}`;
}

/** The style of an element in the colour of a role or of a group of messages. */
export function tint(name: string): { readonly [property: string]: string } {
  return { '--c': `var(--${name}, var(--other))` };
}

/** JSON without quotes around names, and with spaces for line breaks. */
export function valueText(value: Json): string {
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return value.length === 0 ? '[]' : `[ ${value.map(valueText).join(', ')} ]`;
  const fields = Object.entries(value).map(([name, inner]) => `${name}: ${valueText(inner)}`);
  return fields.length === 0 ? '{}' : `{ ${fields.join(', ')} }`;
}

/** The fields of a message or an event, without those that only address it. */
export function fieldsText(body: object = {}): string {
  const fields = Object.entries(body).filter(
    ([name]) => !['type', 'src', 'msg_id', 'in_reply_to', 'actorId'].includes(name),
  );
  return fields.length === 0 ? '' : valueText(Object.fromEntries(fields));
}
