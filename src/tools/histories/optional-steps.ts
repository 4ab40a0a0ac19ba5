import { NumberSets } from './number-sets.ts';
import { isEnabled, NEED, observes, type RegisterStep } from './register.ts';

type Member = { readonly step: RegisterStep };

/** Steps with the same need and effect, in the order of their calls. They could be swapped, so they are placed in it. */
type Kind<T> = { readonly members: { readonly member: T; readonly position: number }[]; placed: number };

/**
 * The steps of a search that may take effect at any time after their call, or never. They pile up in a long history, so
 * a search must not look at all of them in each configuration.
 */
export class OptionalSteps<T extends Member> {
  readonly #kinds: Kind<T>[] = [];
  /** The kinds without a need. */
  readonly #writes: Kind<T>[] = [];
  readonly #kindOf = new Map<T, Kind<T>>();
  /** The kinds that need each value. */
  readonly #needing = new Map<string, Kind<T>[]>();
  readonly #sets: NumberSets;
  /** The set of the placed steps, after each placement. */
  readonly #placed = [0];

  /**
   * @param members in the order of their calls
   * @param isNamed whether the need of any step names a value. Steps cannot tell the other values apart
   */
  constructor(members: readonly T[], isNamed: (value: string) => boolean) {
    this.#sets = new NumberSets(members.length);
    const kinds = new Map<string, Kind<T>>();
    for (const [position, member] of members.entries()) {
      const { need, needed, written } = member.step;
      const name = `${need} ${needed} ${isNamed(written!) ? written : ''}`;
      const kind = kinds.getOrInsert(name, { members: [], placed: 0 });
      if (kind.members.push({ member, position }) === 1) {
        this.#kinds.push(kind);
        if (need === NEED.nothing) this.#writes.push(kind);
        else this.#needing.getOrInsert(needed, []).push(kind);
      }
      this.#kindOf.set(member, kind);
    }
  }

  /** A number that is equal exactly if the same steps are placed. */
  get placedId(): number {
    return this.#placed.at(-1)!;
  }

  /** @param member the first of its kind that is not placed */
  place(member: T): void {
    const kind = this.#kindOf.get(member)!;
    this.#placed.push(this.#sets.add(this.placedId, kind.members[kind.placed++]!.position));
  }

  /** @param member the one that was placed last */
  takeBack(member: T): void {
    this.#kindOf.get(member)!.placed -= 1;
    this.#placed.pop();
  }

  /**
   * The steps that can be placed now, and whose value a possible next step can observe, in the order of their calls.
   * @param open the required steps that may come next
   * @param firstReturn the first of their returns
   * @param withWrites false if steps without a need may be left out
   */
  listUseful(
    state: string | undefined,
    open: readonly Member[],
    firstReturn: number,
    withWrites: boolean,
  ): T[] {
    const nextOf = ({ members, placed }: Kind<T>) => {
      const next = members[placed]?.member;
      return next !== undefined && next.step.calledAt < firstReturn ? next : undefined;
    };
    const useful: T[] = [];
    const kinds =
      state === undefined
        ? this.#kinds
        : [...(withWrites ? this.#writes : []), ...(this.#needing.get(state) ?? [])];
    for (const kind of kinds) {
      const next = nextOf(kind);
      if (next === undefined || next.step.written === state || !isEnabled(next.step, state)) continue;
      const written = next.step.written!;
      if (open.some(({ step }) => observes(step, written)) || this.#needing.get(written)?.some(nextOf))
        useful.push(next);
    }
    return useful.sort((a, b) => a.step.calledAt - b.step.calledAt);
  }
}
