/**
 * The documentation of a chart that exists only in its TypeScript sources: the payloads of its events and effects, and
 * the docstrings of its fields, guards and actions. At run time, XState knows only their names. For this project's
 * charts, scripts/declarations.ts extracts it from the sources when the documentation is generated.
 */
export type Declarations = {
  readonly context: readonly Field[];
  readonly events: readonly Payload[];
  readonly effects: readonly Payload[];
  /** The named types that the context, events and effects refer to. Each precedes the types that only it uses. */
  readonly types: readonly NamedType[];
  /** The docstrings of guards and actions, by name; empty if there is none. */
  readonly guards: { readonly [name: string]: string };
  readonly actions: { readonly [name: string]: string };
};

/** The documentation of one type of event or effect: its docstring and its fields. */
export type Payload = {
  readonly type: string;
  readonly description: string;
  readonly fields: readonly Field[];
};

export type Field = {
  readonly name: string;
  /** The type as it is written in the source. */
  readonly type: string;
  readonly description: string;
};

/** The documentation of a named TypeScript type. An object type has `fields`; any other has its source in `text`. */
export type NamedType = {
  readonly name: string;
  readonly description: string;
  readonly fields: readonly Field[];
  readonly text: string;
};

export const NOTHING_DECLARED: Declarations = {
  context: [],
  events: [],
  effects: [],
  types: [],
  guards: {},
  actions: {},
};

/** Looks up a text by a user's name, which may be that of an inherited field, such as `constructor`. */
export function findOwn(texts: { readonly [name: string]: string }, name: string): string | undefined {
  return Object.hasOwn(texts, name) ? texts[name] : undefined;
}
