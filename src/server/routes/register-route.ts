import type { Json } from '../../../machines/util/index.ts';
import { parseKey, parseQuery } from '../http/headers.ts';
import { addClientResource, type RouteContext } from '../http/route-context.ts';

/** One key, described as the state of a register statechart, for the web console to draw. */
export type Register = {
  readonly chart: 'linear-register' | 'lww-register' | 'siblings-register';
  /** The name of the active state in `chart`. */
  readonly state: string;
  /**
   * The key's current values. Each has the version of the write that stored it: a log index (Raft), a timestamp in
   * seconds (last write wins), or a version vector.
   */
  readonly versions: readonly ({ readonly value: Json } & (
    | { readonly index: number }
    | { readonly ts: number }
    | { readonly vector: { readonly [actor: string]: number } }
  ))[];
  /**
   * In version-vector mode only: the causal context. A client that sends this context with a write replaces all the
   * values in `versions`.
   */
  readonly context?: string;
  /** The id of the key's lease, if it has one. Under a hook, it is `hidden` for a lease without an owner. */
  readonly lease?: string;
};

const PREFIX = '/registers/';

/** Adds `GET /registers/{key}`, which requires the same rights as reading the key. */
export function addRegisterRoute(
  routes: RouteContext,
  describe: (key: string, isChecked: boolean) => Promise<Register>,
): void {
  addClientResource(routes, `${PREFIX}*`, {
    GET: async (request) => {
      const key = parseKey(request, PREFIX);
      parseQuery(request, []);
      const ask = routes.bindHook(request);
      await ask?.({ action: 'kv.read', key });
      return describe(key, ask !== null);
    },
  });
}
