import { NEVER, Subject } from 'rxjs';
import type { Json } from '../../machines/util/json.ts';
import { StateItems } from '../../src/core/replica/raft/state-items.ts';
import type { Tracer } from '../../src/core/trace/tracer.ts';
import { runToEnd } from '../../src/core/util/sliced.ts';
import type { StoreResponse } from '../../src/server/actors/actor-service.ts';
import { ActorTypes } from '../../src/server/actors/model/actor-types.ts';
import { ProgressRelay } from '../../src/server/stores/progress-relay.ts';
import { HISTORY_BYTES } from '../../src/server/stores/raft/keys/history.ts';
import { KeyStore } from '../../src/server/stores/raft/keys/key-store.ts';
import type { NodeStatus, ServedNode } from '../../src/server/stores/raft/served-node.ts';
import type { PeerState } from '../../src/server/transport/peer-transport.ts';
import type { ClientOperation, ClientOutcome } from '../../src/server/wire/operations.ts';
import { codeOf } from './in-process.ts';

/** A node without a cluster, whose state is in memory. Tests can let its next requests fail. */
export class MemoryNode implements ServedNode {
  readonly isFull = false;
  readonly progress = new ProgressRelay(() => null);
  readonly id = 'n1';
  readonly clusterId = 'memory';
  readonly syncs = new Subject<number>();
  openRequests = 0;
  readonly actors = {
    obstacle: null,
    types: new ActorTypes([]),
    changes: NEVER,
  } as unknown as ServedNode['actors'];
  readonly executor = codeOf().executor;
  readonly clockSkewMs = 0;
  readonly notices = NEVER;
  readonly interruptions = NEVER;
  readonly backupAborts = NEVER;
  readonly measurements = NEVER;
  readonly #items = new StateItems();
  readonly keys: KeyStore;
  readonly requests: ClientOperation[] = [];
  readonly #once = new Map<string, StoreResponse>();
  readonly peers = (): readonly PeerState[] => [
    {
      id: 'n2',
      address: null,
      isConnected: true,
      waitingBytes: 5,
      damaged: 0,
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
  /** The responses to the next requests, instead of their outcomes. */
  failures: { code: number; text: string; isBusy?: true }[] = [];
  /** Requests wait for this. */
  stepper: Promise<void> = Promise.resolve();
  state: Partial<NodeStatus> = {};

  constructor(historyBytes = HISTORY_BYTES) {
    this.keys = new KeyStore(this.#items, historyBytes);
  }

  async request(op: ClientOperation): Promise<StoreResponse> {
    this.requests.push(op);
    await this.stepper;
    const failure = this.failures.shift();
    if (failure !== undefined) return { outcome: { type: 'error', ...failure }, index: null };
    const name =
      'idempotencyKey' in op ? JSON.stringify([op.idempotencyKey?.clientId, op.idempotencyKey?.number]) : '';
    const earlier = this.#once.get(name);
    if (earlier !== undefined) return earlier;
    const answer = this.#carryOut(op);
    if (name !== '') this.#once.set(name, answer);
    return answer;
  }

  async reaches(index: number): Promise<boolean> {
    return index <= this.index;
  }

  snapshot() {
    return { index: this.index, items: this.#items.freeze() };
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
      replay: null,
      isStalled: false,
      match: { n1: this.index },
      failure: null,
      ...this.state,
    };
  }

  /** Applies a write at once. */
  write(key: string, value: Json | undefined): number {
    this.#carryOut(value === undefined ? { type: 'delete', key } : { type: 'write', key, value });
    return this.index;
  }

  #carryOut(op: ClientOperation): StoreResponse {
    const answer = (outcome: object) => ({ outcome: outcome as ClientOutcome, index: this.index });
    switch (op.type) {
      case 'read':
      case 'ryw_read': {
        const found = this.keys.read({ type: 'read', key: op.key }, this.index);
        return answer({ ...found, type: `${op.type}_ok`, index: this.index });
      }
      case 'read_lease':
        return answer(this.keys.read(op, this.index));
      case 'write':
      case 'delete':
      case 'txn':
      case 'lease':
      case 'renew_leases':
      case 'compact': {
        const outcome = runToEnd(this.keys.apply(op, this.index + 1));
        if (outcome.type !== 'error') this.index += 1;
        return answer(outcome);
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
