/**
 * What the TypeScript sources of a chart add to its definition: the payloads of its events and effects, and the
 * docstrings of everything that has a name. XState only knows the names. For the charts of this project,
 * scripts/declarations.ts reads the sources when the documentation is generated.
 */
export type Declarations = {
  readonly context: readonly Field[];
  readonly events: readonly Payload[];
  readonly effects: readonly Payload[];
  /** The types of the fields above. A type comes before the types that only it uses. */
  readonly types: readonly NamedType[];
  /** The docstrings of guards and actions, by name; empty if there is none. */
  readonly guards: { readonly [name: string]: string };
  readonly actions: { readonly [name: string]: string };
};

/** An event or an effect. */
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

/** A named type: its fields, or for other types its definition in `text`. */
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
