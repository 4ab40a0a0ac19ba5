import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Mode, StoreOperation } from '../../../../machines/conflict-store/operations.ts';
import { eventOf, read } from '../../../../machines/register/versions.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import { canonical, type Json, sameJson } from '../../../../machines/util/json.ts';
import type { ConflictStoreReplica } from '../../../core/replica/gossip/conflict-store-replica.ts';
import type { SimulatedHost } from '../host.ts';

const SESSIONS = 3;
/** With several keys, a session still needs its earlier writes after a later one at another node. */
const KEYS_PER_SESSION = 2;
/** A session takes a turn after so many operations of the clients. */
const VISITS_EVERY = 4;
/** One turn in so many may wait. More would start so many syncs that they could hide a fault of the periodic ones. */
const WAITS_EVERY = 4;
const DELETES_EVERY = 3;
const WRITE_BYTES = 100;

type Session = {
  readonly name: string;
  /** The session's token, without signatures. */
  events: VersionVector;
  writeCount: number;
  /** What the session has last written to each of its keys: one value, or none after a deletion. */
  readonly values: Map<string, readonly Json[]>;
  /** The node that has the session's open request. */
  busyAt: SimulatedHost | null;
};

/**
 * Checks that sessions of the conflict store read their own writes, and that a later write beats an earlier one.
 * Maelstrom's messages have no tokens, so a few sessions follow the clients from node to node, as behind a balancer, and
 * call the replica as the HTTP routes do. Only one session writes each of their keys, so a node that accepts its token
 * must show exactly its latest write.
 */
export class SessionChecker {
  checks = 0;
  /** Whether a disk was lost or replaced. Until then, no node may call a token lost. */
  hasLostDisk = false;
  readonly #mode: Mode;
  readonly #hosts: readonly SimulatedHost[];
  #sessionCount = 0;
  readonly #sessions = Array.from({ length: SESSIONS }, () => this.#startSession());
  #visits = 0;
  #isStopped = false;

  constructor(mode: Mode, hosts: readonly SimulatedHost[]) {
    this.#hosts = hosts;
    this.#mode = mode;
  }

  /** Ends all writes, so that the nodes can converge. */
  stop(): void {
    this.#isStopped = true;
  }

  /** A write with an unknown outcome has no token, so its session cannot tell which value to expect. */
  onCrash(host: SimulatedHost): void {
    for (const session of this.#sessions) if (session.busyAt === host) this.#replace(session);
  }

  /** Called when a node has served a client. The next session may then read and write there. */
  visit(host: SimulatedHost): void {
    const replica = host.node?.storeReplica;
    if (!host.isRunning || !replica || replica.isAlone) return;
    this.#visits += 1;
    if (this.#visits % VISITS_EVERY !== 0) return;
    const turn = this.#visits / VISITS_EVERY;
    const session = this.#sessions[turn % SESSIONS]!;
    if (session.busyAt !== null) return;
    session.busyAt = host;
    host.run(() => {
      replica.tokenWaits.begin(session.events, turn % WAITS_EVERY === 0, (verdict) => {
        invariant(verdict !== 'lost' || this.hasLostDisk, 'a session token is lost only with a disk', () => ({
          node: host.name,
          events: session.events,
        }));
        session.busyAt = null;
        if (verdict === 'lost') this.#replace(session);
        if (verdict !== 'covered') return;
        this.#check(host.name, replica, session);
        if (!this.#isStopped) this.#write(host, replica, session);
      });
      replica.endTurn();
    });
  }

  #startSession(): Session {
    this.#sessionCount += 1;
    const name = `session-${this.#sessionCount}`;
    return { name, events: [], writeCount: 0, values: new Map(), busyAt: null };
  }

  #replace(session: Session): void {
    this.#sessions[this.#sessions.indexOf(session)] = this.#startSession();
  }

  #write(host: SimulatedHost, replica: ConflictStoreReplica, session: Session): void {
    session.writeCount += 1;
    const { name, writeCount: value } = session;
    const key = `${name}/${value % KEYS_PER_SESSION}`;
    const change = { key, context: replica.versions(canonical(key)).map(eventOf), supersedes: true };
    const deletes = value % DELETES_EVERY === 0;
    const op: StoreOperation = deletes
      ? { type: 'kv_delete', ...change }
      : { type: 'kv_write', value, ...change };
    if (replica.execute({ client: name, msgId: value, op, bytes: WRITE_BYTES }).type === 'error') return;
    const events = replica.addLatestWrite(session.events);
    session.busyAt = host;
    replica.afterDurable(() => {
      session.busyAt = null;
      session.events = events;
      session.values.set(key, deletes ? [] : [value]);
      this.#checkEverywhere(session);
    });
  }

  /** Checks each node that would accept the token now. A token that misses a write is wrong only until that arrives. */
  #checkEverywhere(session: Session): void {
    for (const { name, node, isRunning } of this.#hosts) {
      const replica = node?.storeReplica;
      if (isRunning && replica && session.events.every((event) => replica.hasSeen(event)))
        this.#check(name, replica, session);
    }
  }

  #check(node: string, replica: ConflictStoreReplica, { values }: Session): void {
    for (const [key, expected] of values) {
      const shown = this.#listValues(replica, canonical(key));
      this.checks += 1;
      invariant(sameJson(shown, expected), 'a session reads its latest write', () => ({
        node,
        key,
        shown,
        expected,
      }));
    }
  }

  #listValues(replica: ConflictStoreReplica, name: string): Json[] {
    if (this.#mode === 'vv') return read(replica.versions(name)).map(({ value }) => value);
    const entry = replica.entry(name);
    return entry?.deleted === false ? [entry.value] : [];
  }
}
