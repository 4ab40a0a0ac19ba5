import type { Json } from '../../../../machines/json.ts';
import type { TraceRecord } from '../../../trace/format.ts';
import type { ActorView } from '../../../trace/world.ts';
import { eventText } from './labels.ts';

type ContextProps = { readonly actor: ActorView | undefined; readonly changed: readonly string[] };

/** The fields of an actor's context. Those that the latest record has changed are highlighted. */
export function Context({ actor, changed }: ContextProps) {
  // The settings never change, so they are last.
  const { settings, ...fields } = actor?.context ?? {};
  return (
    <section class="panel">
      <header class="row">
        <h2>Context</h2>
        <span class="quiet">{actor === undefined ? '' : `latest event: ${eventText(actor.event)}`}</span>
      </header>
      <dl class="scroller">
        {Object.entries(settings === undefined ? fields : { ...fields, settings }).map(([name, value]) => (
          <div key={name} class={`field ${changed.includes(name) ? 'changed' : ''}`} data-field={name}>
            <dt class="quiet">{name}</dt>
            <dd>{textOf(value)}</dd>
          </div>
        ))}
      </dl>
    </section>
  );
}

/** The current record as JSON. */
export function RecordText({ record }: { readonly record: TraceRecord | undefined }) {
  return (
    <section class="panel">
      <header class="row">
        <h2>Record</h2>
        <span class="quiet">{record === undefined ? '' : `${record.kind} at ${record.t} ms`}</span>
      </header>
      <pre class="scroller">{record === undefined ? '' : JSON.stringify(record, null, 1)}</pre>
    </section>
  );
}

/** JSON without quotes around names, and with spaces for line breaks. */
function textOf(value: Json): string {
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return value.length === 0 ? '[]' : `[ ${value.map(textOf).join(', ')} ]`;
  const fields = Object.entries(value).map(([name, inner]) => `${name}: ${textOf(inner)}`);
  return fields.length === 0 ? '{}' : `{ ${fields.join(', ')} }`;
}
