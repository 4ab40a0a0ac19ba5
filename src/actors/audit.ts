import type { AuditOperation, DisputeOperation, Outcome } from '../../machines/operations.ts';
import type { ActorType } from './actor-type.ts';
import { hash } from './cluster-identity.ts';
import { type Cause, differenceOf, notDeterministic } from './determinism.ts';
import type { AppliedEvent, MachineActors } from './machine-actors.ts';
import type { Timers } from './ports.ts';

type AuditHost = {
  readonly id: string;
  readonly timers: Timers;
  leads(): boolean;
  /** Puts an operation into the log, after the present turn. */
  submit(op: AuditOperation | DisputeOperation): void;
  /** Takes a line for the log of the node. */
  warn(text: string): void;
};

/** What an entry has led to on this node. */
type Result = Cause & {
  readonly index: number;
  /** The actors that got an event, as `type/id`. */
  readonly names: readonly string[];
  readonly digest: number;
  /** The changes as JSON; null if they are too long to keep. */
  readonly changes: string | null;
};

/** A node keeps the results of this many entries, which is far more than can be on their way at once. */
const KEPT_ENTRIES = 16_384;
const KEPT_LENGTH = 4096;
/** The leader publishes its digests after this time, or when it has this many. */
const AUDIT_MS = 500;
const AUDIT_DIGESTS = 500;
/** When the log has not taken a dispute within this time, the node sends it again. */
const AGAIN_MS = 2000;

/**
 * Compares what the user's machines have led to on different nodes. The leader puts a digest of each result into the log
 * (`audit`). A node with another result answers through the log (`dispute`). All nodes then stop the actor at that entry,
 * because its state depends on the node that a client asks. All other actors go on.
 *
 * A digest covers the whole state of an actor. So if a crash loses an audit, the actor's next event shows the difference.
 */
export class Audit implements ActorType<AuditOperation | DisputeOperation> {
  readonly operations = ['audit', 'dispute'] as const;
  /** Null on a node without machines. */
  host: AuditHost | null = null;
  readonly #actors: MachineActors;
  /** A ring, by the index of the entry. */
  readonly #results: (Result | undefined)[] = [];
  readonly #unpublished: [index: number, digest: number][] = [];
  /** The disputes that the log does not have yet, by the names of their actors. */
  readonly #disputes = new Map<string, DisputeOperation>();

  constructor(actors: MachineActors) {
    this.#actors = actors;
  }

  /** Notes the result of an entry. */
  record({ index, op, type, value, event, changes, texts }: AppliedEvent): void {
    const { host } = this;
    if (host === null) return;
    let digest = 0;
    let text = '';
    for (const [place, [name, state, emitted]] of changes.entries()) {
      const [stored, events] = [texts[place] ?? JSON.stringify(state), JSON.stringify(emitted)];
      // Reading the stored text also lets V8 join its pieces, which saves memory.
      digest = hash(hash(hash(digest, name), stored), events);
      text += `${place === 0 ? '' : ','}[${JSON.stringify(name)},${stored},${events}]`;
    }
    const names = changes.length === 0 ? [`${op.actor}/${op.id}`] : changes.map(([name]) => name);
    const kept = text.length <= KEPT_LENGTH ? `[${text}]` : null;
    this.#results[index % KEPT_ENTRIES] = { index, type, value, event, names, digest, changes: kept };
    if (!host.leads()) return;
    const count = this.#unpublished.push([index, digest]);
    if (count === 1) host.timers.set('audit', AUDIT_MS, () => this.#publish());
    if (count === AUDIT_DIGESTS) this.#publish();
  }

  #publish(): void {
    if (this.#unpublished.length > 0)
      this.host?.submit({ type: 'audit', digests: this.#unpublished.splice(0) });
  }

  perform(op: AuditOperation | DisputeOperation, index: number): Outcome {
    if (op.type === 'dispute') this.#stop(op, index);
    else {
      for (const [at, digest] of op.digests) {
        const own = this.#resultAt(at);
        if (own !== undefined && own.digest !== digest) this.#dispute(own);
      }
    }
    return { type: 'audit_ok' };
  }

  #resultAt(index: number): Result | undefined {
    const result = this.#results[index % KEPT_ENTRIES];
    return result?.index === index ? result : undefined;
  }

  #dispute({ index, names, event, changes }: Result): void {
    const { host } = this;
    const key = names.join();
    if (host === null || this.#disputes.has(key)) return;
    this.#disputes.set(key, { type: 'dispute', node: host.id, index, names, event, changes });
    const send = () => {
      for (const [one, op] of this.#disputes) {
        if (op.names.every((name) => this.#actors.hasFailed(name))) this.#disputes.delete(one);
        else host.submit(op);
      }
      if (this.#disputes.size > 0) host.timers.set('dispute', AGAIN_MS, send);
    };
    host.timers.set('dispute', 0, send);
  }

  #stop({ node, index: at, names, event, changes }: DisputeOperation, index: number): void {
    const running = names.filter((name) => !this.#actors.hasFailed(name));
    const reason = `nodes disagree about its state since ${event} at index ${at}. A machine is not deterministic; the logs of the nodes have the details`;
    for (const name of running) this.#actors.stop(name, reason, index);
    const own = this.#resultAt(at);
    if (own === undefined || running.length === 0) return;
    const known =
      own.changes && changes && differenceOf(JSON.parse(own.changes), JSON.parse(changes), `at ${node}`);
    const difference = known ?? `${node} had another result than the leader of that time`;
    this.host?.warn(`stopped ${running.join(', ')}: ${notDeterministic(own, difference)}`);
  }
}
