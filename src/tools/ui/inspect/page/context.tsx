import type { Json } from '../../../../../machines/util/json.ts';
import type { TraceRecord } from '../../../../core/trace/format.ts';
import type { TracedActor } from '../../../../core/trace/world.ts';
import { truncated } from '../../../../core/util/format.ts';
import { fullText } from '../../../steps/values.ts';
import { eventTypeText } from './labels.ts';

type ContextProps = { readonly actor: TracedActor | undefined; readonly changed: readonly string[] };

/** The fields of an actor's context. Those that the latest record has changed are highlighted. */
export function Context({ actor, changed }: ContextProps) {
  // The settings never change, so they are last.
  const { settings, ...fields } = actor?.context ?? {};
  return (
    <section class="panel">
      <header class="row">
        <h2>Context</h2>
        <span class="quiet">{actor === undefined ? '' : `latest event: ${eventTypeText(actor.event)}`}</span>
      </header>
      <Fields fields={settings === undefined ? fields : { ...fields, settings }} changed={changed} />
    </section>
  );
}

type FieldsProps = {
  readonly fields: { readonly [name: string]: Json };
  readonly changed: readonly string[];
};

/** A longer value would keep the browser busy. */
const MAX_CHARACTERS = 20_000;

/** A list of objects has one on each line. */
function linesOf(value: Json): string {
  if (!Array.isArray(value) || value.length < 2 || typeof value[0] !== 'object') return fullText(value);
  return `[${value.map((item) => fullText(item)).join(',\n ')}]`;
}

export function Fields({ fields, changed }: FieldsProps) {
  return (
    <dl class="scroller">
      {Object.entries(fields).map(([name, value]) => (
        <div key={name} class={`field ${changed.includes(name) ? 'changed' : ''}`} data-field={name}>
          <dt class="quiet">{name}</dt>
          <dd>{truncated(linesOf(value), MAX_CHARACTERS)}</dd>
        </div>
      ))}
    </dl>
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
