import { countOf, type VectorEntry, type VersionVector } from '../../../machines/clocks/version-vector.ts';
import { NO_LINEAGE } from '../../../machines/register/lineage.ts';
import { raisedFloor } from '../../../machines/register/owner.ts';
import { eventOf } from '../../../machines/register/versions.ts';
import { formatToken, MAX_TOKEN_LENGTH } from '../../../machines/session/token.ts';
import type { Gossip } from './gossip.ts';
import { readItem } from './items.ts';

/** A client joins the tokens of several nodes, and the result must still fit in a cookie. */
const MAX_ISSUED_LENGTH = MAX_TOKEN_LENGTH / 4;
/** Separates the node from its incarnation in the actor of a marker. No name of a node has an exclamation mark. */
const MARKER = '!@';

export function isMarker([actor]: VectorEntry): boolean {
  return actor.includes(MARKER);
}

/** The node that has issued an event or a marker. */
export function findIssuer([actor]: VectorEntry): string {
  return actor.split(/[!@]/, 1)[0]!;
}

/**
 * Issues session tokens. A node whose clock covers a token has merged everything that the issuer had shown with it.
 *
 * The node clock is such a token, unless an item is ahead of it. The node then adds a marker to its clock: an event that
 * no push carries. Another clock gets it only through a complete sync, so it stands for the node's entire state. See
 * docs/decisions/0122-session-tokens.md.
 */
export class SessionTokens {
  readonly #gossip: Gossip;
  readonly #node: string;
  readonly #markerActor: string;
  /** The clock before the latest marker. That marker implies these events, so tokens omit them. */
  #implied: VersionVector = [];
  /** A lineage that is known to every node whose clock covers this node's clock. */
  #coveredLineage = NO_LINEAGE;
  #latest = { cluster: '', vector: this.#implied, token: '' };
  #randomState: number;

  constructor(gossip: Gossip, node: string, incarnationId: string, seed: number) {
    // The counts of writes use the seed itself, and must not show the gaps between markers.
    this.#randomState = ~seed >>> 0;
    this.#gossip = gossip;
    this.#node = node;
    this.#markerActor = node + MARKER + incarnationId;
  }

  /** The token that this node has issued last, and therefore covers. Most requests present it. */
  get latest(): string {
    return this.#latest.token;
  }

  /**
   * Returns the token for the current state. A client may get it only when that state is durable.
   * @param id the item that the client reads or writes; null for a list. Unless `canCover(id)`, the token covers only
   * the clock. That is enough for a write, because its event travels with the whole item
   */
  issue(id: string | null): string {
    if (this.#isAhead(id) && this.canCover(id)) this.#addMarker();
    const token = this.#format();
    if (token.length <= MAX_ISSUED_LENGTH) return token;
    // Each lost disk leaves an entry in the clock for good.
    this.#addMarker();
    return this.#format();
  }

  /** False if the item needs a marker that no peer would get soon. All later tokens would work only at this node. */
  canCover(id: string | null): boolean {
    return !this.#isAhead(id) || !this.#gossip.isSyncDelayed;
  }

  #isAhead(id: string | null): boolean {
    if (this.#gossip.aheadOfClock.has(id)) return true;
    return this.#isLineageAhead() && (id === null || this.#hasUnseenEvent(id));
  }

  /** Whether this node has heard of an incarnation, but has none of its events in the clock. */
  #isLineageAhead(): boolean {
    const { clock, metadata } = this.#gossip;
    const { lineage } = metadata.value;
    if (lineage === this.#coveredLineage) return false;
    const isAhead = Object.entries(lineage).some(
      ([incarnation, parent]) =>
        !Object.hasOwn(this.#coveredLineage, incarnation) &&
        !isMarker(parent) &&
        !clock.hasSeen([incarnation, parent[1] + 1]),
    );
    if (!isAhead) this.#coveredLineage = lineage;
    return isAhead;
  }

  /** A client's context can bring an event before its owner does. The lineage decides which siblings that event replaces. */
  #hasUnseenEvent(id: string): boolean {
    const { clock, items } = this.#gossip;
    const text = items.text(id);
    const item = text === null ? null : readItem(id, text);
    return item?.kind === 'vv' && !item.versions.every((slot) => clock.hasSeen(eventOf(slot)));
  }

  #format(): string {
    const { vector } = this.#gossip.clock;
    const cluster = this.#gossip.metadata.value.id ?? '';
    if (vector !== this.#latest.vector || cluster !== this.#latest.cluster) {
      const events = vector.filter(([actor, count]) => count > countOf(this.#implied, actor));
      this.#latest = { cluster, vector, token: formatToken({ cluster, events }) };
    }
    return this.latest;
  }

  #addMarker(): void {
    const { clock, metadata, aheadOfClock } = this.#gossip;
    let count = countOf(clock.vector, this.#markerActor);
    const parent = clock.vector.find((event) => isMarker(event) && findIssuer(event) === this.#node);
    // The first marker of an incarnation takes the place of an earlier one in all clocks.
    if (count === 0 && parent !== undefined) {
      metadata.addIncarnation(this.#markerActor, parent);
      count = parent[1];
    }
    this.#implied = clock.vector;
    this.#coveredLineage = metadata.value.lineage;
    // A peer that has seen a count in a forged token would take the real marker for lost.
    const { floor, random } = raisedFloor(count, this.#randomState);
    this.#randomState = random;
    clock.advance([[this.#markerActor, floor]]);
    aheadOfClock.clearBefore(Number.POSITIVE_INFINITY);
  }
}
