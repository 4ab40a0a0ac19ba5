import { parseKey, parseQuery } from '../http/headers.ts';
import { addClientResource, type RouteContext } from '../http/route-context.ts';
import type { Register } from '../wire/register-view.ts';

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
