import type { Json } from '../../machines/json.ts';
import { parseKey, parseQuery } from './headers.ts';
import { addClientResource, type RouteContext } from './route-context.ts';

/** The state of one key as a statechart, for the console. */
export type Register = {
  readonly chart: 'linear-register' | 'lww-register' | 'siblings-register';
  /** The active state of that chart. */
  readonly state: string;
  /** The values, each with the index, the timestamp in seconds, or the version vector of its write. */
  readonly versions: readonly ({ readonly value: Json } & (
    | { readonly index: number }
    | { readonly ts: number }
    | { readonly vector: { readonly [actor: string]: number } }
  ))[];
  /** In mode vv: the context that covers all these versions. */
  readonly context?: string;
};

const PREFIX = '/registers/';

/** Adds `/registers/{key}`, which needs the same rights as a read of that key. */
export function addRegisterRoute(routes: RouteContext, describe: (key: string) => Promise<Register>): void {
  addClientResource(routes, `${PREFIX}*`, {
    GET: async (request) => {
      const key = parseKey(request, PREFIX);
      parseQuery(request, []);
      await routes.bindHook(request)?.({ action: 'kv.read', key });
      return describe(key);
    },
  });
}
