import type { Tracer } from '../../core/trace/tracer.ts';
import type { Prng } from '../../core/util/prng.ts';
import type { DirectedLink, LinkFault } from './fault.ts';

const NO_FAULT: Required<LinkFault> = {
  loss: 0,
  duplicate: 0,
  reorder: 0,
  late: 0,
  veryLate: 0,
  bandwidthMb: Number.POSITIVE_INFINITY,
  clientLoss: 0,
  delayMs: 0,
};

/** @param links names of links; null for all */
type ActiveFault = { readonly fault: LinkFault; readonly links: readonly string[] | null };

/** The current faults of the links between nodes. Faults may overlap; each is undone by itself. */
export class Links {
  /** For each link, in one direction: how many faults cut it now. */
  readonly #cut = new Map<string, number>();
  readonly #faults = new Set<ActiveFault>();
  /** The faults that all links have, and the combined faults of links that have more. */
  #common = NO_FAULT;
  readonly #special = new Map<string, Required<LinkFault>>();
  readonly #tracer: Tracer | null;

  /** @param tracer gets a record whenever links are cut or healed */
  constructor(tracer: Tracer | null = null) {
    this.#tracer = tracer;
  }

  /** Blocks messages on these links, including those on their way. @returns a function that undoes it */
  cut(links: readonly DirectedLink[]): () => void {
    const names = links.map(nameOf);
    for (const name of names) this.#cut.set(name, (this.#cut.get(name) ?? 0) + 1);
    this.#traceCut();
    return () => {
      for (const name of names) {
        const count = (this.#cut.get(name) ?? 0) - 1;
        if (count > 0) this.#cut.set(name, count);
        else this.#cut.delete(name);
      }
      this.#traceCut();
    };
  }

  #traceCut(): void {
    const cut = this.cutLinks;
    if (cut.length === 0) this.#tracer?.fault({ fault: 'heal', text: 'all links carry messages again' });
    else
      this.#tracer?.fault({
        fault: 'partition',
        cut,
        text: `partition: ${cut.length} one-way links are cut`,
      });
  }

  /** Disturbs all links, or only these. @returns a function that undoes it */
  disturb(fault: LinkFault, links?: readonly DirectedLink[]): () => void {
    const added: ActiveFault = { fault, links: links?.map(nameOf) ?? null };
    this.#faults.add(added);
    this.#combine();
    return () => {
      this.#faults.delete(added);
      this.#combine();
    };
  }

  get cutLinks(): DirectedLink[] {
    return [...this.#cut.keys()].map((name) => name.split(' ') as [string, string]);
  }

  isCut(src: string, dest: string): boolean {
    return this.#cut.size > 0 && this.#cut.has(`${src} ${dest}`);
  }

  /** Whether both directions work, and no fault disturbs this link in particular. */
  isSound(a: string, b: string): boolean {
    return [`${a} ${b}`, `${b} ${a}`].every((name) => !this.#cut.has(name) && !this.#special.has(name));
  }

  faultOf(src: string, dest: string): Required<LinkFault> {
    if (this.#special.size === 0) return this.#common;
    return this.#special.get(`${src} ${dest}`) ?? this.#common;
  }

  /** For each kind of fault, the worst value counts. */
  #combine(): void {
    const faults = [...this.#faults];
    const worstOf = (link: string | null) =>
      faults
        .filter(({ links }) => links === null || (link !== null && links.includes(link)))
        .reduce((worst, { fault }) => worseOf(worst, fault), NO_FAULT);
    this.#common = worstOf(null);
    this.#special.clear();
    for (const link of faults.flatMap(({ links }) => links ?? [])) this.#special.set(link, worstOf(link));
  }
}

/** The longest extra delay of a message's second copy, and of a message that later ones overtake. */
const DUPLICATE_DELAY_MS = 500;
const REORDER_DELAY_MS = 500;
const LATE_MS = [1000, 10_000] as const;
const VERY_LATE_MS = [60_000, 180_000] as const;

/**
 * Draws what happens to one message.
 * @returns for each copy that arrives, its extra delay in milliseconds; empty when the message is lost
 */
export function deliveriesOf(fault: Required<LinkFault>, prng: Prng): readonly number[] {
  const { loss, duplicate, reorder, late, veryLate, delayMs } = fault;
  // A share of 0 uses no random number, so an absent fault does not change the draws for the others.
  if (loss > 0 && prng.chance(loss)) return [];
  const reorderMs = reorder > 0 && prng.chance(reorder) ? prng.between(0, REORDER_DELAY_MS) : 0;
  const lateMs = late > 0 && prng.chance(late) ? prng.between(...LATE_MS) : 0;
  const veryLateMs = veryLate > 0 && prng.chance(veryLate) ? prng.between(...VERY_LATE_MS) : 0;
  const firstMs = delayMs + reorderMs + lateMs + veryLateMs;
  if (duplicate === 0 || !prng.chance(duplicate)) return [firstMs];
  return [firstMs, delayMs + prng.between(0, DUPLICATE_DELAY_MS)];
}

function nameOf([src, dest]: DirectedLink): string {
  return `${src} ${dest}`;
}

function worseOf(a: Required<LinkFault>, b: LinkFault): Required<LinkFault> {
  const worse: { -readonly [F in keyof LinkFault]-?: number } = { ...a };
  for (const [field, value] of Object.entries(b) as [keyof LinkFault, number][]) {
    worse[field] = field === 'bandwidthMb' ? Math.min(worse[field], value) : Math.max(worse[field], value);
  }
  return worse;
}
