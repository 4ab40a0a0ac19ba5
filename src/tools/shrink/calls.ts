import type { Prng } from '../../core/util/prng.ts';
import type { Clients, Request, ScenarioStep, UnaddressedCall, Workload } from '../workloads/workload.ts';

/**
 * A request may depend on earlier replies, as with a token, an offset or a lock. Without them, it would be one that no
 * client sends. So a replay lets the workload generate each request again, from the same random numbers (MacIver and
 * Donaldson, "Test-Case Reduction via Test-Case Generation", ECOOP 2020).
 */

/** A call of a method of the workload's clients. */
type Source = { readonly method: string; readonly args: readonly unknown[]; readonly prngState: number };
/** How the workload has generated a call. `index` is its position in the result of the source. */
export type Recipe = { readonly source: Source; readonly index: number };

type Item = UnaddressedCall | ScenarioStep;

const GENERATORS: readonly string[] = [
  'next',
  'single',
  'finalCalls',
  'scenario',
] satisfies (keyof Clients)[];

/** The recipes of the calls of one run. */
export class CallGenerator {
  readonly recipes = new WeakMap<Request, Recipe>();
  readonly #results = new Map<Source, { readonly items: Item[]; readonly rest: Iterator<Item> }>();
  #repeat: (source: Source) => UnaddressedCall | Iterable<Item> = () => [];

  /** The same workload, whose clients note their recipes here. */
  watch(workload: Workload): Workload {
    return {
      ...workload,
      clients: (options) => {
        const clients = this.#watchClients(workload.clients(options), options.prng);
        this.#repeat = ({ method, args, prngState }) => {
          options.prng.state = prngState;
          return Reflect.get(clients, method)(...args);
        };
        return clients;
      },
    };
  }

  /** The call that a recipe gives now; null if there is none at its position. */
  generate({ source, index }: Recipe): UnaddressedCall | null {
    if (!this.#results.has(source)) {
      const result = this.#repeat(source);
      if ('request' in result) return result;
      this.#results.set(source, { items: [], rest: result[Symbol.iterator]() });
    }
    const { items, rest } = this.#results.get(source)!;
    while (items.length <= index) items.push(rest.next().value);
    const item = items[index] ?? null;
    return typeof item === 'function' ? item() : item;
  }

  #watchClients(clients: Clients, prng: Prng): Clients {
    return new Proxy(clients, {
      get: (_, method: string) => {
        const member = Reflect.get(clients, method);
        if (typeof member !== 'function') return member;
        if (!GENERATORS.includes(method)) return member.bind(clients);
        return (...args: unknown[]) => {
          const source = { method, args, prngState: prng.state };
          const result: UnaddressedCall | Iterable<Item> = member.apply(clients, args);
          if ('request' in result) return this.#note(result, { source, index: 0 });
          return Array.isArray(result) ? [...this.#noteAll(result, source)] : this.#noteAll(result, source);
        };
      },
    });
  }

  *#noteAll(items: Iterable<Item>, source: Source): Iterable<Item> {
    let index = 0;
    for (const item of items) {
      const recipe = { source, index: index++ };
      yield typeof item === 'function' ? () => this.#note(item(), recipe) : this.#note(item, recipe);
    }
  }

  #note<Call extends UnaddressedCall | null>(call: Call, recipe: Recipe): Call {
    if (call !== null) this.recipes.set(call.request, recipe);
    return call;
  }
}
