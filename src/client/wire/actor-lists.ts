import type { ActorStatus } from '../../../machines/server/actor-requests.ts';
import type { Json } from '../../../machines/util/json.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { isActiveIn, parseStatePath } from '../../core/util/state-paths.ts';

/** What all actors in a group of a store share. `value` is JSON, and `version` is empty for none. */
type Group = {
  readonly value: string;
  readonly status: ActorStatus;
  readonly version: string;
  readonly isRetrying: boolean;
};

/** An entry of `FILTERS`. `takes` selects the parser and the checks of its value. A `flag` takes only `true`. */
export type Filter = { readonly help: string } & (
  | { readonly takes: 'word' | 'text' | 'status' | 'flag'; matches(group: Group, text: string): boolean }
  | {
      readonly takes: 'time';
      /** The words that the console shows before the duration. */
      readonly label: string;
      /**
       * Gets the time that lies the given duration ago, and returns a test of when an actor entered its state. All
       * actors that the other filters select are then read. `oldest` reads only those up to that time, oldest first,
       * from the stores' index by age.
       */
      readonly matches: 'oldest' | ((cutoffMs: number) => (sinceMs: number) => boolean);
    }
);

/**
 * The filters of lists, counts and bulk repairs, besides those on indexed fields. Query parameters, matching, OpenAPI,
 * the client's checks, command line and console derive from this table.
 */
export const FILTERS = {
  state: {
    takes: 'word',
    help: 'in this state, such as paid or shipping.packed',
    matches: ({ value }, path) => isActiveIn(fromJson(value), parseStatePath(path)),
  },
  status: {
    takes: 'status',
    help: 'active, paused, done, or error for suspended actors',
    matches: ({ status }, text) => status === text,
  },
  version: {
    takes: 'text',
    help: 'stored by this version of the machine; "" for none',
    matches: ({ version }, text) => version === text,
  },
  olderThan: {
    takes: 'time',
    help: 'in the same state for this long, such as 90s, 2h or 30d',
    label: 'longer than',
    matches: 'oldest',
  },
  retrying: {
    takes: 'flag',
    help: 'active, and retrying an invocation that has failed',
    matches: ({ isRetrying }) => isRetrying,
  },
} as const satisfies { readonly [name: string]: Filter };

export type FilterName = keyof typeof FILTERS;
export const FILTER_NAMES = Object.keys(FILTERS) as readonly FilterName[];

/** Filters as the parameters of a query. */
export type FilterTexts = { readonly [Name in FilterName]?: string };

/** Returns the filters among other options or parameters. */
export function pickFilters<Given extends { readonly [Name in FilterName]?: unknown }>(
  given: Given,
): Pick<Given, FilterName> {
  const entries = Object.entries(given).filter(([name]) => Object.hasOwn(FILTERS, name));
  return Object.fromEntries(entries) as Pick<Given, FilterName>;
}

/** The indexed fields of an actor, by their names. */
export type Fields = { readonly [name: string]: string | number | boolean | null };

/** What lists and counts show of an actor's state. */
export type StateSummary<Value = Json> = {
  readonly value: Value;
  readonly status: ActorStatus;
  /** The `version` of the machine that last saved the actor; null if it has none. */
  readonly version: string | null;
  /** When the actor entered its current state, in milliseconds since 1970; null if unknown. */
  readonly since: number | null;
  /** Present if the actor is active and is retrying a failed invocation. */
  readonly retrying?: true;
};

export type ListItem<Value = Json> = StateSummary<Value> & {
  readonly id: string;
  readonly index: number;
  readonly fields: Fields;
};

/** The actors with the same state value, status and version. `since` is that of the oldest. */
export type CountGroup<Value = Json> = StateSummary<Value> & { readonly count: number };

export type BulkResult = {
  readonly changed: number;
  /** Only from `migrate`: the number of actors that needed no migration. */
  readonly current?: number;
  /** The actors that could not be changed, each with the reason. */
  readonly refused: readonly { readonly id: string; readonly text: string }[];
};
