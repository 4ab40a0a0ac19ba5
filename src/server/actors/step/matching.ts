import { sameJson } from '../../../../machines/util/index.ts';
import type { Declaration } from '../model/record.ts';

/**
 * After a deploy, this file matches an actor's running timers and children to their declarations (`after`, `invoke` or
 * `spawnChild`) in the new code. XState's generated ids are not enough: they contain a delay or a position, which the
 * deploy may have given to another declaration. docs/actors/deploying.md explains the rules.
 */

/** The `after`, `invoke` and `spawnChild` declarations of one machine, before and after a deploy. */
export type DeclarationChange = {
  readonly before: readonly Declaration[];
  /** The ids of the declarations in `before` whose timer or child is running. */
  readonly running: ReadonlySet<string>;
  /** The declarations of the actor's active states, in the new code. */
  readonly after: readonly Declaration[];
  /** The declarations of the states that are not active, in the new code. */
  readonly inactive: readonly Declaration[];
  /** Classifies each state of the new code, by path: active before and after (`kept`), newly active, or inactive. */
  readonly states: ReadonlyMap<string, 'kept' | 'entered' | 'inactive'>;
  /** Explicit matches from migrations: maps an old id to its new id, or to null to stop the timer or child. */
  readonly settled: ReadonlyMap<string, string | null>;
  /** Whether an operator has overwritten the actor's state. If so, unmatched timers and children stop silently. */
  readonly isReplaced: boolean;
};

/** Thrown if a running timer or child cannot be matched unambiguously to a declaration in the new code. */
class AmbiguousMatch extends Error {}

/** A matching rule: returns the fields that must be equal in two declarations, or undefined if it does not apply. */
type MatchRule = (one: Declaration) => readonly unknown[] | undefined;

const unchangedRule: MatchRule = ({ kind, name, src, logic, targets, body }) =>
  kind === 'after' ? [name, targets, body] : [src, logic, targets, body];
const sameTransitionsRule: MatchRule = ({ targets, body }) => [targets, body];

/** The rules for matching an old `after` to a new one, strongest first. `CHILD_RULES` does the same for children. */
const TIMER_RULES: readonly MatchRule[] = [
  unchangedRule,
  sameTransitionsRule,
  ({ targets, actions }) => actions && [targets, actions],
  ({ name, targets }) => [name, targets],
  ({ targets }) => (targets.length > 0 ? [targets] : undefined),
];
const CHILD_RULES: readonly MatchRule[] = [
  ({ name, src }) => (name === undefined ? undefined : [name, src]),
  unchangedRule,
  ({ src, logic, body }) => [src, logic, body],
  ({ src, logic, targets }) => [src, logic, targets],
  ({ src, targets, body }) => [src, targets, body],
  ({ src, targets }) => (targets.length > 0 ? [src, targets] : undefined),
  ({ src }) => (src === undefined ? undefined : [src]),
];

/**
 * Matches each running timer and child to its declaration in the new code.
 * @returns the new id for each old id. A timer or child without an entry is stopped
 * @throws Error if a match is ambiguous. The message says how a migration can resolve it
 */
export function matchDeclarations(change: DeclarationChange): ReadonlyMap<string, string> {
  const matcher = new Matcher(change);
  matcher.applyMigrationMatches();
  matcher.dropExitedStates();
  matcher.pairRebuilt();
  for (const rule of TIMER_RULES) matcher.pairBy('after', rule);
  for (const kind of ['invoke', 'spawn'] as const) for (const rule of CHILD_RULES) matcher.pairBy(kind, rule);
  if (!change.isReplaced) matcher.checkUnmatched();
  return matcher.matches;
}

/** Describes a timer or a child for error messages, such as `timer "xstate.after.500.order.open" (to closed)`. */
export function formatDeclaration({ kind, id, src, targets, actions }: Declaration): string {
  const what = { after: 'timer', invoke: 'invocation', spawn: 'child' }[kind];
  const notes = [
    src ?? actions?.join(', '),
    kind !== 'spawn' && targets.length > 0 && `to ${targets.join(' or ')}`,
  ];
  const note = notes.filter(Boolean).join(', ');
  return `${what} "${id}"${note && ` (${note})`}`;
}

class Matcher {
  readonly matches = new Map<string, string>();
  readonly #change: DeclarationChange;
  /** The old and new declarations that are still unmatched. Old ones with a running timer or child come first. */
  readonly #unmatchedOld: Set<Declaration>;
  readonly #unmatchedNew: Set<Declaration>;
  /** Maps an old declaration to a new one that is similar, but too different to take over its timer or child. */
  readonly #doubtfulMatches = new Map<Declaration, Declaration>();

  constructor(change: DeclarationChange) {
    const { before, after, running } = change;
    this.#change = change;
    this.#unmatchedOld = new Set([...before.filter(({ id }) => running.has(id)), ...before]);
    this.#unmatchedNew = new Set(after);
  }

  applyMigrationMatches(): void {
    for (const old of this.#unmatchedOld) {
      const to = this.#change.settled.get(old.id);
      if (to === undefined) continue;
      // Look up an `invoke` only by its explicit id. A generated id is a position, which a later deploy may change.
      const next = [...this.#unmatchedNew].find(
        ({ kind, id, name }) => kind === old.kind && (kind === 'after' ? id : name) === to,
      );
      if (next !== undefined) this.#pair(old, next);
      else if (to === null || !this.#change.running.has(old.id)) this.#unmatchedOld.delete(old);
      else {
        const wanted = old.kind === 'after' ? 'after with that event' : `${old.kind} with that explicit id`;
        throw new AmbiguousMatch(
          `a migration gives its ${formatDeclaration(old)} to "${to}", and its state has no free ${wanted}: correct the entry in "running"`,
        );
      }
    }
  }

  /**
   * Drops the declarations of states that the actor has left but that still exist, since such a state was not renamed.
   * An exception is named logic that the new state also invokes: restarting it would repeat its call under a new
   * idempotency key.
   */
  dropExitedStates(): void {
    const { states, isReplaced, after } = this.#change;
    for (const old of this.#unmatchedOld) {
      const state = states.get(old.state);
      if (state === 'kept' || (state === undefined && !isReplaced)) continue;
      const isRepeated = ({ id, src }: Declaration) => src === old.src && (id === old.id || !isReplaced);
      if (old.src === undefined || !after.some(isRepeated)) this.#unmatchedOld.delete(old);
    }
  }

  /**
   * Matches by id where a state's timers, or its children, differ only in the source of their functions. A rebuild can
   * change all of that source, so it counts only if it shows that a function has moved.
   */
  pairRebuilt(): void {
    const { after, inactive } = this.#change;
    const groupOf = ({ kind, state }: Declaration) => `${kind} ${state}`;
    for (const group of new Set([...this.#unmatchedOld].map(groupOf))) {
      const oldOnes = sortById([...this.#unmatchedOld].filter((one) => groupOf(one) === group));
      const newOnes = sortById([...this.#unmatchedNew].filter((one) => groupOf(one) === group));
      if (!sameJson(oldOnes.map(structureOf), newOnes.map(structureOf))) continue;
      const isPermutation = sameJson(oldOnes.map(codeOf).sort(), newOnes.map(codeOf).sort());
      const hasMoved = (old: Declaration, next: Declaration) => {
        if (codeOf(old) === codeOf(next)) return false;
        if (old.isOpaque) return isPermutation;
        return [...after, ...inactive].some((one) => codeOf(one) === codeOf(old));
      };
      const pairs = zip(oldOnes, newOnes);
      if (pairs.some(([old, next]) => hasMoved(old, next))) continue;
      for (const [old, next] of pairs) this.#pair(old, next);
    }
  }

  /** Matches the old and new declarations that agree under one rule. Ambiguous matches are left for later rules. */
  pairBy(kind: Declaration['kind'], rule: MatchRule): void {
    const keyOf = (one: Declaration) => {
      const fields = one.kind === kind ? rule(one) : undefined;
      return fields && JSON.stringify([this.#scopeOf(one), fields]);
    };
    for (const key of new Set([...this.#unmatchedOld].map(keyOf))) {
      if (key === undefined) continue;
      const oldOnes = [...this.#unmatchedOld].filter((one) => keyOf(one) === key);
      const newOnes = [...this.#unmatchedNew].filter((one) => keyOf(one) === key);
      const isIdentical = rule === unchangedRule || rule === sameTransitionsRule;
      const isUnique = oldOnes.length === 1 && newOnes.length === 1;
      if (!isUnique && !isIdentical) continue;
      for (const [old, next] of isUnique ? zip(oldOnes, newOnes) : pairIdentical(oldOnes, newOnes)) {
        if (this.#mayContinue(old, next)) this.#pair(old, next);
        else {
          this.#doubtfulMatches.set(old, next);
          this.#unmatchedOld.delete(old);
        }
      }
    }
  }

  /** Throws `AmbiguousMatch` if a running timer or child is still unmatched, and stopping it could be a mistake. */
  checkUnmatched(): void {
    const { running, before, states } = this.#change;
    for (const id of running)
      if (!before.some((one) => one.id === id))
        throw new AmbiguousMatch(`it does not record what "${id}" stands for`);
    for (const [old, next] of this.#doubtfulMatches)
      if (running.has(old.id)) throw buildAmbiguousMatch(old, [next]);
    for (const old of this.#unmatchedOld) {
      if (!running.has(old.id)) continue;
      const candidates = [...this.#unmatchedNew].filter(
        (one) => one.kind === old.kind && this.#resembles(old, one),
      );
      // A state that loses its invocation could wait forever, so a migration must stop the invocation explicitly.
      const isAwaited = old.kind !== 'after' && states.get(old.state) === 'kept';
      if (candidates.length > 0 || isAwaited) throw buildAmbiguousMatch(old, candidates);
    }
  }

  #pair(old: Declaration, next: Declaration): void {
    this.matches.set(old.id, next.id);
    this.#unmatchedOld.delete(old);
    this.#unmatchedNew.delete(next);
  }

  /** Returns the state within which a declaration may be matched. All states that were left or entered share null. */
  #scopeOf({ state }: Declaration): string | null {
    return this.#change.states.get(state) === 'kept' ? state : null;
  }

  /** Reports whether `next` looks like an edited version of `old`, rather than an unrelated replacement. */
  #mayContinue(old: Declaration, next: Declaration): boolean {
    const hasSameTargets = sameJson(old.targets, next.targets);
    if (old.kind === 'after') {
      if (this.#mayHaveShifted(old, next)) return false;
      if (old.targets.length > 0 || old.actions === undefined || next.actions === undefined) return true;
      return old.actions.some((action) => next.actions?.includes(action));
    }
    if (old.name !== undefined && old.name === next.name) return true;
    const { after, inactive } = this.#change;
    const others = [...after, ...inactive].filter((one) => one !== next);
    const isRenamed = old.name !== undefined && next.name !== undefined;
    if (old.src !== undefined) {
      if (hasSameTargets || isRenamed) return hasSameTargets;
      return !others.some(({ src }) => src === old.src);
    }
    if (isRenamed || !hasSameTargets) return false;
    const isCopy = ({ logic, body }: Declaration) => logic === old.logic && body === old.body;
    if (isCopy(next)) return true;
    return old.state === next.state && old.name === next.name && !inactive.some(isCopy);
  }

  /**
   * Reports whether timers whose functions look alike may have taken each other's delays. If the delays 1 and 2 become
   * 2 and 3, then 2 probably belongs to another function now.
   */
  #mayHaveShifted(old: Declaration, next: Declaration): boolean {
    if (!old.hasCode) return false;
    const listDelays = (all: readonly Declaration[], like: Declaration) =>
      all
        .filter(
          (one) =>
            one.state === like.state && codeOf(one) === codeOf(like) && sameJson(one.targets, like.targets),
        )
        .map(({ name }) => name);
    const oldOnes = listDelays(this.#change.before, old);
    const newOnes = listDelays(this.#change.after, next);
    const hasChanged =
      oldOnes.some((one) => !newOnes.includes(one)) && newOnes.some((one) => !oldOnes.includes(one));
    return hasChanged && oldOnes.indexOf(old.name) !== newOnes.indexOf(next.name);
  }

  /** Reports whether the unmatched declaration `next` could be a heavily edited version of `old`. */
  #resembles(old: Declaration, next: Declaration): boolean {
    const scope = this.#scopeOf(old);
    const isInScope = scope === this.#scopeOf(next);
    if (old.kind !== 'after') return isInScope && (scope !== null || old.src === next.src);
    const hasSameTargets = sameJson(old.targets, next.targets);
    if (!isInScope) return hasSameTargets && old.targets.length > 0 && scope !== null;
    // A newly entered state starts its own timers anyway, so only a nearly identical timer is a candidate.
    if (scope === null) return hasSameTargets && old.body === next.body;
    return old.name === next.name || old.targets.length > 0 === next.targets.length > 0;
  }
}

/**
 * Pairs declarations that look identical. Those without functions are interchangeable, and are paired in order.
 * Functions with the same source can capture different variables, so those are paired only if no id has changed.
 */
function pairIdentical(
  oldOnes: readonly Declaration[],
  newOnes: readonly Declaration[],
): ReturnType<typeof zip> {
  const idsOf = (all: readonly Declaration[]) => sortById(all).map(({ id }) => id);
  if (sameJson(idsOf(oldOnes), idsOf(newOnes))) return zip(sortById(oldOnes), sortById(newOnes));
  return oldOnes.every(({ hasCode, logic }) => !hasCode && logic === undefined) ? zip(oldOnes, newOnes) : [];
}

/** Returns the parts of a declaration that no compiler changes. */
function structureOf({ id, name, src, targets, shape }: Declaration): string {
  return JSON.stringify([id, name, src, targets, shape]);
}

function codeOf({ kind, src, logic, body }: Declaration): string {
  return JSON.stringify([kind, src, logic, body]);
}

function sortById(all: readonly Declaration[]): readonly Declaration[] {
  return all.toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

function zip<T extends Declaration>(oldOnes: readonly T[], newOnes: readonly T[]): (readonly [T, T])[] {
  return oldOnes.slice(0, newOnes.length).map((old, position) => [old, newOnes[position]!]);
}

function buildAmbiguousMatch(old: Declaration, candidates: readonly Declaration[]): AmbiguousMatch {
  const [first] = candidates;
  const problem =
    first === undefined
      ? `the code no longer has its running ${formatDeclaration(old)}`
      : `it is unclear whether its running ${formatDeclaration(old)} has become the ${candidates.map(formatDeclaration).join(' or the ')}`;
  const successorId =
    old.kind === 'after' ? first?.id : (first?.name ?? `ID OF THE NEW ${old.kind.toUpperCase()}`);
  const choice =
    first === undefined
      ? 'null } to stop it'
      : `${JSON.stringify(successorId)} } to continue it, or with null to stop it`;
  return new AmbiguousMatch(
    `${problem}: let the migration of a later version return running: { ${JSON.stringify(old.id)}: ${choice}`,
  );
}
