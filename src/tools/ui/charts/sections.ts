import { type Field, findOwn, type Payload } from '../../../core/runtime/introspection/declarations.ts';
import { baseName } from '../../../core/runtime/introspection/labels.ts';
import {
  type ChartModel,
  type StateModel,
  type TransitionModel,
  withInner,
} from '../../../core/runtime/introspection/model.ts';

/** A table about a chart, for Markdown and HTML pages. */

export type Section = {
  readonly title: string;
  readonly text: string;
  readonly head: readonly string[];
  /** Plain text, in which backticks mark code. */
  readonly rows: readonly (readonly string[])[];
};

/** Explains how to read a drawing. */
export const LEGEND =
  'An arrow is labelled event [guard] / actions. When the event happens and the guard holds, the chart runs the actions in order and changes its state. An arrow labelled always needs no event; [else] applies when no earlier guard held. Rows in a box are handled without leaving that state. Rows in a box with states inside apply to all of them, unless an inner state handles the event itself. Actions marked › emit effects; the others update the context.';

/** The tables of a chart, without empty ones, and without empty columns. */
export function sectionsOf(chart: ChartModel): Section[] {
  const all = withInner(chart.root);
  return [
    states(chart),
    context(chart),
    transitions(all),
    events(chart, all),
    effects(chart),
    types(chart),
    guards(chart, all),
    actions(chart, all),
  ]
    .filter(({ rows }) => rows.length > 0)
    .map(({ head, rows, ...section }) => {
      const isUsed = (_: string, column: number) => rows.some((row) => row[column] !== '');
      return { ...section, head: head.filter(isUsed), rows: rows.map((row) => row.filter(isUsed)) };
    });
}

function states({ states }: ChartModel): Section {
  return {
    title: 'States',
    text: '',
    head: ['State', 'Meaning', 'Tags', 'Meta', 'Runs', 'On entering', 'On leaving'],
    rows: states.map(({ path, description, tags, meta, invoked, entry, exit }) => [
      code(path),
      description,
      codes(tags),
      meta === '' ? '' : code(meta),
      codes(invoked),
      codes(entry),
      codes(exit),
    ]),
  };
}

function context({ declared }: ChartModel): Section {
  return {
    title: 'Context',
    text: 'The data that the chart keeps.',
    head: ['Field', 'Type', 'Meaning'],
    rows: declared.context.map(({ name, type, description }) => [
      code(name),
      code(type),
      description || (declared.types.find((one) => one.name === type)?.description ?? ''),
    ]),
  };
}

function transitions(all: readonly StateModel[]): Section {
  return {
    title: 'Transitions',
    text: "For each event, the first transition whose guard holds is taken. If there is none, the parent state's transitions are tried.",
    head: ['In', 'On', 'If', 'Goes to', 'Actions, in order', 'Because'],
    rows: all.flatMap((state) =>
      state.transitions.map(({ event, label, guard, targets, actions, description }) => [
        placeOf(state),
        event === label ? code(event) : label,
        guard === null ? '' : code(guard),
        codes(targets),
        codes(actions),
        description,
      ]),
    ),
  };
}

function events({ events, declared }: ChartModel, all: readonly StateModel[]): Section {
  return {
    title: 'Events',
    text: 'The events of the chart, with their payloads.',
    head: ['Event', 'Payload', 'Meaning', 'Handled in'],
    rows: events.map((event) => {
      const payload = declared.events.find(({ type }) => type === event);
      const places = all.filter((state) =>
        state.transitions.some((transition) => transition.event === event),
      );
      return [code(event), ...payloadCells(payload), places.map(placeOf).join(', ')];
    }),
  };
}

function effects({ declared }: ChartModel): Section {
  return {
    title: 'Effects',
    text: 'The requests that the chart emits as data. The node carries them out.',
    head: ['Effect', 'Payload', 'Meaning'],
    rows: declared.effects.map((effect) => [code(effect.type), ...payloadCells(effect)]),
  };
}

function types({ declared }: ChartModel): Section {
  return {
    title: 'Types',
    text: 'The types of these fields.',
    head: ['Type', 'Consists of', 'Meaning'],
    rows: declared.types.map(({ name, fields, text, description }) => [
      code(name),
      fields.length === 0 ? code(text) : fieldsCell(fields),
      meaning(description, fields),
    ]),
  };
}

function guards({ guards, declared }: ChartModel, all: readonly StateModel[]): Section {
  return {
    title: 'Guards',
    text: '',
    head: ['Guard', 'Meaning', 'Asked'],
    rows: guards.map((name) => [
      code(name),
      findOwn(declared.guards, name) ?? '',
      uses(all, ({ guard }) => guard !== null && baseName(guard) === name),
    ]),
  };
}

function actions({ actions, declared }: ChartModel, all: readonly StateModel[]): Section {
  const has = (names: readonly string[], wanted: string) => names.some((name) => baseName(name) === wanted);
  return {
    title: 'Actions',
    text: '',
    head: ['Action', 'Kind', 'Meaning', 'Done'],
    rows: actions.map(({ name, kind }) => {
      const done = [
        ...all.filter(({ entry }) => has(entry, name)).map((state) => `on entering ${placeOf(state)}`),
        ...all.filter(({ exit }) => has(exit, name)).map((state) => `on leaving ${placeOf(state)}`),
        uses(all, (transition) => has(transition.actions, name)),
      ];
      return [
        code(name),
        kind,
        findOwn(declared.actions, name) ?? '',
        done.filter((use) => use !== '').join('; '),
      ];
    }),
  };
}

function payloadCells(payload: Payload | undefined): [string, string] {
  if (payload === undefined) return ['', ''];
  return [fieldsCell(payload.fields), meaning(payload.description, payload.fields)];
}

function fieldsCell(fields: readonly Field[]): string {
  return fields.map(({ name, type }) => code(`${name}: ${type}`)).join(', ');
}

/** The description of a payload, followed by those of its fields. */
function meaning(description: string, fields: readonly Field[]): string {
  const parts = fields
    .filter((field) => field.description !== '')
    .map((field) => `${code(field.name)}: ${field.description}`);
  return [description, ...parts].filter((part) => part !== '').join(' ');
}

function uses(all: readonly StateModel[], isUse: (transition: TransitionModel) => boolean): string {
  const found = all.flatMap((state) =>
    state.transitions
      .filter(isUse)
      .map(({ event, label }) => `${event === label ? code(event) : label} in ${placeOf(state)}`),
  );
  return [...new Set(found)].join('; ');
}

function placeOf({ path }: StateModel): string {
  return path === '' ? 'any state' : code(path);
}

function code(text: string): string {
  return `\`${text}\``;
}

function codes(names: readonly string[]): string {
  return names.map(code).join(', ');
}
