import { invariant } from '../../../machines/assert.ts';
import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import type { Mode } from '../../../machines/conflict-store/operations.ts';
import { itemId } from '../../../machines/gossip/messages.ts';
import { type Json, sameJson } from '../../../machines/json.ts';
import type { Lineage } from '../../../machines/register/lineage.ts';
import { compareEntries, type LwwEntry } from '../../../machines/register/lww-entry.ts';
import { merge, read, type Versions } from '../../../machines/register/versions.ts';
import { type ClockToken, parseToken } from '../../../machines/session/token.ts';
import type { ConflictStoreReplica } from '../../replica/gossip/conflict-store-replica.ts';
import type { ActorStep } from '../../runtime/chart-actor.ts';
import type { SimulatedHost } from './host.ts';

const SESSIONS = 3;
/** The number of its latest operations that a session checks at each node. */
const CHECKED_OPERATIONS = 2;
/** One visit in so many may wait. More would start so many syncs that they could hide a fault of the periodic ones. */
const WAITS_EVERY = 8;

type Guarantee = 'read-your-writes' | 'monotonic reads';
/** Both registers of a key. A run uses only one of them. */
type KeyState = { readonly entry: LwwEntry | null; readonly versions: Versions };
type Observation = { readonly name: string; readonly state: KeyState; readonly guarantee: Guarantee };
type Session = { readonly events: VersionVector; readonly observations: readonly Observation[] };

const NEW_SESSION: Session = { events: [], observations: [] };

/**
 * Checks read-your-writes and monotonic reads on the conflict store. Maelstrom's messages have no tokens, so a few
 * sessions follow the clients from node to node, and call the replica as the HTTP routes do. A node that accepts a token
 * must have everything that the session has seen, or what has replaced it.
 */
export class SessionChecker {
  readonly checks: Record<Guarantee, number> = { 'read-your-writes': 0, 'monotonic reads': 0 };
  /** Whether a disk was lost or replaced. Until then, no node may call a token lost. */
  hasLostDisk = false;
  readonly #mode: Mode;
  readonly #hosts: readonly SimulatedHost[];
  readonly #sessions = Array.from({ length: SESSIONS }, () => NEW_SESSION);
  /** The tombstones that nodes have removed, by key. All nodes had them, and they explain a missing value. */
  readonly #removed = new Map<string, KeyState>();
  #visits = 0;

  constructor(mode: Mode, hosts: readonly SimulatedHost[]) {
    this.#hosts = hosts;
    this.#mode = mode;
  }

  onStep({ node }: SimulatedHost, { chart, actor, effects }: ActorStep): void {
    if (chart !== 'tombstone' || !effects.some(({ type }) => type === 'drop') || !node?.storeReplica) return;
    const name = actor.slice(`tombstone ${itemId(this.#mode, '')}`.length);
    this.#removed.set(name, this.#readWithRemoved(node.storeReplica, name));
  }

  /** Takes the next session to a node at which a client has just read or written the key `name`. */
  visit(host: SimulatedHost, name: string, guarantee: Guarantee): void {
    const replica = host.node?.storeReplica;
    if (!host.isRunning || !replica || replica.isAlone) return;
    this.#visits += 1;
    const number = this.#visits % SESSIONS;
    const { events, observations: earlier } = this.#sessions[number]!;
    const serve = (observations: readonly Observation[]) => {
      for (const observation of observations) this.#check(host.name, replica, observation);
      if (!replica.tokens.canCover(itemId(this.#mode, name))) return;
      const token = parseToken(replica.tokens.issue(itemId(this.#mode, name))) as ClockToken;
      const all = [...observations, { name, state: readState(replica, name), guarantee }];
      replica.afterDurable(() => {
        this.#sessions[number] = { events: token.events, observations: all.slice(-CHECKED_OPERATIONS) };
        this.#checkEverywhere(this.#sessions[number]);
      });
    };
    host.run(() => {
      replica.tokenWaits.begin(events, this.#visits % WAITS_EVERY === 0, (verdict) => {
        invariant(verdict !== 'lost' || this.hasLostDisk, 'a session token is lost only with a disk', () => ({
          node: host.name,
          events,
        }));
        // A new session takes the place of a refused one.
        serve(verdict === 'covered' ? earlier : []);
      });
      replica.endTurn();
    });
  }

  /** Checks each node that would accept the token now. A token that misses a write is wrong only until that arrives. */
  #checkEverywhere({ events, observations }: Session): void {
    for (const { name, node, isRunning } of this.#hosts) {
      const replica = node?.storeReplica;
      if (isRunning && replica && events.every((event) => replica.hasSeen(event)))
        this.#check(name, replica, observations.at(-1)!);
    }
  }

  #check(node: string, replica: ConflictStoreReplica, { name, state, guarantee }: Observation): void {
    this.checks[guarantee] += 1;
    const own = this.#readWithRemoved(replica, name);
    const shown = listValues(own);
    const expected = listValues(mergeStates(own, state, replica.metadata.value.lineage));
    invariant(sameJson(shown, expected), `sessions have ${guarantee}`, () => ({
      node,
      key: name,
      shown,
      expected,
    }));
  }

  #readWithRemoved(replica: ConflictStoreReplica, name: string): KeyState {
    const state = readState(replica, name);
    const removed = this.#removed.get(name);
    return removed === undefined ? state : mergeStates(state, removed, replica.metadata.value.lineage);
  }
}

function readState(replica: ConflictStoreReplica, name: string): KeyState {
  return { entry: replica.entry(name), versions: replica.versions(name) };
}

function mergeStates(a: KeyState, b: KeyState, lineage: Lineage): KeyState {
  const keepsFirst = b.entry === null || (a.entry !== null && compareEntries(a.entry, b.entry) >= 0);
  return { entry: keepsFirst ? a.entry : b.entry, versions: merge(a.versions, b.versions, lineage) };
}

function listValues({ entry, versions }: KeyState): Json[] {
  return entry?.deleted === false ? [entry.value] : read(versions).map(({ value }) => value);
}
