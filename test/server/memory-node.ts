import { NEVER, Subject } from 'rxjs';
import type { Json } from '../../machines/json.ts';
import type { ClientOperation, ClientOutcome } from '../../machines/operations.ts';
import type { Answer } from '../../src/actors/actor-service.ts';
import { ActorTypes } from '../../src/actors/model/actor-types.ts';
import { nameOfKey } from '../../src/replica/raft/key-registers.ts';
import { StateItems } from '../../src/replica/raft/state-items.ts';
import type { Change } from '../../src/stores/raft/change-history.ts';
import type { NodeStatus, ServedNode, StoredItem } from '../../src/stores/raft/served-node.ts';
import type { Tracer } from '../../src/trace/tracer.ts';
import type { PeerState } from '../../src/transport/peer-transport.ts';
import { codeOf } from './in-process.ts';

/** A node without a cluster, whose state is in memory. Tests can let its next requests fail. */
export class MemoryNode implements ServedNode {
  readonly id = 'n1';
  readonly clusterId = 'memory';
  readonly changes = new Subject<Change | null>();
  readonly syncs = new Subject<number>();
  openRequests = 0;
  readonly actors = { types: new ActorTypes([]), changes: NEVER } as unknown as ServedNode['actors'];
  readonly executor = codeOf().executor;
  readonly clockSkewMs = 0;
  readonly notices = NEVER;
  readonly measurements = NEVER;
  readonly items = new Map<string, StoredItem>();
  readonly requests: ClientOperation[] = [];
  readonly #once = new Map<string, Answer>();
  readonly peers = (): readonly PeerState[] => [
    {
      id: 'n2',
      address: null,
      isConnected: true,
      waitingBytes: 5,
      sent: 1,
      received: 2,
      dropped: 0,
      silentMs: 500,
    },
  ];
  readonly trace = (tracer: Tracer) => {
    tracer.heard('application', 'n1', { type: 'read' });
    return () => {};
  };
  readonly invitation = () => ({ cluster: 'test', addresses: { n1: '127.0.0.1:7071' } });
  readonly health = () => ({ node: 'n1', leader: 'n1', term: 3, members: [], warnings: [] });
  readonly init = async () => false;
  readonly compact = async () => ({ beforeBytes: 0, afterBytes: 0 });
  index = 0;
  /** The answers to the next requests, instead of their outcomes. */
  failures: { code: number; text: string }[] = [];
  /** Requests wait for this. */
  stepper: Promise<void> = Promise.resolve();
  state: Partial<NodeStatus> = {};

  async request(op: ClientOperation): Promise<Answer> {
    this.requests.push(op);
    await this.stepper;
    const failure = this.failures.shift();
    if (failure !== undefined) return { outcome: { type: 'error', ...failure }, index: null };
    const name = 'once' in op ? JSON.stringify([op.once?.series, op.once?.number]) : '';
    const earlier = this.#once.get(name);
    if (earlier !== undefined) return earlier;
    const answer = this.#carryOut(op as { type: string; key: Json; value?: Json; ifIndex?: number });
    if (name !== '') this.#once.set(name, answer);
    return answer;
  }

  async reaches(index: number): Promise<boolean> {
    return index <= this.index;
  }

  list(prefix: string, after: string | null, limit: number): readonly StoredItem[] {
    return [...this.items.values()]
      .filter(({ key }) => key.startsWith(prefix) && (after === null || compare(key, after) > 0))
      .sort((a, b) => compare(a.key, b.key))
      .slice(0, limit);
  }

  get(key: string): StoredItem | null {
    return this.items.get(key) ?? null;
  }

  snapshot() {
    const items = new StateItems();
    for (const { key, index, value } of this.items.values()) items.add(nameOfKey(key), [index, value]);
    return { index: this.index, items: items.freeze(null) };
  }

  status(): NodeStatus {
    return {
      leader: 'n1',
      role: 'leader',
      term: 3,
      membership: { voters: ['n1'], outgoing: [], learners: [] },
      lastIndex: this.index,
      commitIndex: this.index,
      appliedIndex: this.index,
      revision: this.index,
      restoredAt: 0,
      isRestoring: false,
      readObstacle: null,
      isRecovering: false,
      match: { n1: this.index },
      failure: null,
      ...this.state,
    };
  }

  /** Applies a write at once. */
  write(key: string, value: Json | undefined): number {
    this.index += 1;
    if (value === undefined) this.items.delete(key);
    else this.items.set(key, { key, value, index: this.index });
    this.changes.next({ key, index: this.index, value });
    return this.index;
  }

  #carryOut(op: { type: string; key: Json; value?: Json; ifIndex?: number }): Answer {
    const item = typeof op.key === 'string' ? this.get(op.key) : null;
    const answer = (outcome: object) => ({ outcome: outcome as ClientOutcome, index: this.index });
    switch (op.type) {
      case 'read':
      case 'ryw_read': {
        const found = item === null ? { value: null } : { value: item.value, written: item.index };
        return answer({ type: `${op.type}_ok`, ...found, index: this.index });
      }
      case 'write':
      case 'delete': {
        if (op.ifIndex !== undefined && op.ifIndex !== (item?.index ?? 0)) {
          return answer({ type: 'error', code: 22, text: `the key was last written at ${item?.index ?? 0}` });
        }
        this.write(op.key as string, op.value);
        return answer({ type: `${op.type}_ok` });
      }
      case 'members':
        return answer({
          type: 'members_ok',
          leader: 'n1',
          index: 1,
          match: { n1: 7 },
          membership: this.status().membership,
        });
      case 'change_members':
        return answer({ type: 'change_members_ok', index: 9, membership: this.status().membership });
      case 'transfer_leadership':
        return answer({ type: 'transfer_leadership_ok' });
      default:
        return answer({ type: 'error', code: 10, text: `unknown type ${op.type}` });
    }
  }
}

function compare(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
