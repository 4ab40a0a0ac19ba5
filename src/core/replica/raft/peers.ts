import { Subject } from 'rxjs';
import type { EventOf } from '../../../../machines/chart.ts';
import type { RaftContext } from '../../../../machines/raft/context.ts';
import { findDivergence, lacksEvidence } from '../../../../machines/raft/divergence.ts';
import type {
  Entry,
  ForwardRequest,
  LeaderCall,
  PeerMessage,
  RaftEffect,
} from '../../../../machines/raft/events.ts';
import { entryId, findTermStart, joinLineages, listLineage } from '../../../../machines/raft/lineage.ts';
import { entryAt, isEvicted, lastIndex, lastTerm, termAt } from '../../../../machines/raft/log.ts';
import { findProtocolViolation } from '../../../../machines/raft/message-validation.ts';
import { markForwarded } from '../../../../machines/raft/reads.ts';
import type { TermStart } from '../../../../machines/raft/types.ts';
import { toAdminEvent } from '../../../../machines/requests/forwarding.ts';
import { createInbox, emit } from '../../runtime/chart-actor.ts';
import type { Ports } from '../../runtime/ports.ts';
import { impossibleMessageNotice } from '../notices.ts';
import type { NodeStreams } from '../replica.ts';
import type { AppliedState } from './applied-state.ts';
import { checkIncarnation } from './incarnation.ts';
import type { RaftCoreEvent } from './raft-core.ts';
import type { ReadGate } from './read-gate.ts';
import type { ReadersEffect, ReadersEvent } from './readers.ts';
import type { ReplicatedState } from './replicated-state.ts';
import type { RequestsEffect, RequestsEvent } from './requests.ts';
import type { SavedCommit } from './saved-commit.ts';
import { unlessCorrupt } from './state-items.ts';

type PeersDependencies = {
  readonly id: string;
  readonly ports: Ports;
  readonly streams: NodeStreams;
  readonly state: ReplicatedState;
  readonly appliedState: AppliedState;
  readonly readGate: ReadGate;
  readonly savedCommit: SavedCommit;
  raftContext(): RaftContext;
  isTermDurable(): boolean;
  isStopped(): boolean;
  /** Called instead of Raft for a leader's message that contradicts this node's log at `index`. */
  onDivergence(index: number): void;
  /** Called instead of Raft for a snapshot that may lack this node's committed entries, which end at `index`. */
  onMissingEvidence(index: number): void;
};

type PeersEvent =
  | EventOf<RaftEffect, 'send' | 'snapshot.send' | 'snapshot.end' | 'leader.changed'>
  | EventOf<RequestsEffect, 'forward'>
  | EventOf<ReadersEffect, 'commit.awaited'>;

type PeersEffect =
  | EventOf<RaftCoreEvent, 'message.received' | 'requests.proposed' | 'snapshot.unavailable'>
  | EventOf<RaftCoreEvent, 'change.requested' | 'transfer.requested'>
  | EventOf<RequestsEvent, 'forward.response' | 'forward.refusal'>
  | EventOf<ReadersEvent, 'state.advanced'>;

/** Sends messages to the other nodes, and turns their messages into events. */
export class Peers {
  readonly inbox = createInbox<PeersEvent>((event) => this.#handleEvent(event));
  readonly outlet = new Subject<PeersEffect>();
  /** Emits the forwarded requests that the application executes on the leader itself. See `RaftReplica.calls`. */
  readonly calls = new Subject<{ readonly term: number; readonly requests: readonly LeaderCall[] }>();
  readonly #deps: PeersDependencies;
  /** The term and the time of this node's latest request that the leader send new commit indexes without delay. */
  #commitRequest = { term: 0, sentMs: 0 };

  constructor(deps: PeersDependencies) {
    this.#deps = deps;
  }

  #handleEvent(event: PeersEvent): void {
    switch (event.type) {
      case 'send':
        return this.#sendMessage(event);
      case 'forward':
        return this.#forward(event);
      case 'commit.awaited':
        return this.#requestCommitIndex();
      case 'snapshot.send':
        return this.#sendSnapshotChunk(event);
      case 'snapshot.end':
        return this.#deps.appliedState.endTransfer(event.to);
      case 'leader.changed':
        if (event.leader !== this.#deps.id) return this.#deps.appliedState.endAllTransfers();
        return this.#deps.readGate.followLeader({ term: event.term, commitIndex: 0 });
    }
  }

  receive(message: PeerMessage): void {
    if (message.type === 'forward.request') return this.#handleForwarded(message);
    if (message.type === 'forward.refusal') return emit(this.outlet, message);
    if (message.type === 'admin.request') return emit(this.outlet, toAdminEvent(message));
    if (message.type === 'forward.response') return emit(this.outlet, message);
    const context = this.#deps.raftContext();
    const reason = findProtocolViolation(context, message);
    if (reason !== null) return emit(this.#deps.streams.notices, impossibleMessageNotice(message, reason));
    const { term, log, snapshots } = context;
    const commitIndex = this.#deps.savedCommit.extend(context);
    const follower = { term, log, checkpoint: snapshots.checkpoint, commitIndex };
    const divergence = findDivergence(follower, message, this.#readEntry);
    if (divergence !== null) return this.#deps.onDivergence(divergence);
    if (lacksEvidence(follower, message)) return this.#deps.onMissingEvidence(commitIndex);
    emit(this.outlet, { type: 'message.received', message });
    if (message.type !== 'append.request') return;
    const wasGateClosed = this.#deps.readGate.obstacle !== null;
    this.#deps.readGate.followLeader(message);
    if (wasGateClosed) emit(this.outlet, { type: 'state.advanced' });
  }

  /** Proposes to Raft the requests that a node has forwarded to this one as its leader. The sender may be this node. */
  #handleForwarded(message: ForwardRequest): void {
    const { state } = this.#deps;
    const { from, term, entries, reads, awaitsCommit, actors: calls } = message;
    const refusal = checkIncarnation(message, state.incarnationOf(from), state.appliedIndex);
    if (refusal !== null && from !== this.#deps.id) this.#send(from, refusal);
    if (calls !== undefined) {
      emit(this.calls, { term, requests: calls });
      if (entries.length + reads.length === 0) return;
    }
    emit(this.outlet, {
      type: 'requests.proposed',
      from,
      term,
      entries: unlessCorrupt(() => entries.map((entry) => this.#stamp(entry))) ?? [],
      reads,
      ...(awaitsCommit && { awaitsCommit }),
    });
  }

  #stamp(entry: Entry): Entry {
    const { op } = entry;
    if (op === null || op.type === 'members') return entry;
    const stamped = this.#deps.state.stateMachine.stamp?.(op, this.#deps.raftContext().term) ?? op;
    return stamped === op ? entry : { ...entry, op: stamped };
  }

  #sendMessage({ to, message }: Extract<RaftEffect, { type: 'send' }>): void {
    if (message.type !== 'append.request') return this.#send(to, message);
    const { log, progress } = this.#deps.raftContext();
    const { term, prevIndex, prevTerm } = message;
    const lineage = this.#describeLog(term, prevTerm === term);
    if (lineage === null) return;
    // The message may have waited for the disk, while the log has changed.
    const hasPrevious =
      prevIndex > log.base.index && prevIndex <= lastIndex(log) && termAt(log, prevIndex) === prevTerm;
    const previous = hasPrevious && progress[to]?.state === 'probing' ? this.#readEntry(prevIndex) : null;
    const request =
      previous === null ? { ...message, lineage } : { ...message, lineage, prevId: entryId(previous) };
    if (!message.entries.some(isEvicted)) return this.#send(to, request);
    const entries = this.#deps.appliedState.loadEntries(prevIndex + 1, message.entries);
    if (entries !== null) this.#send(to, { ...request, entries });
  }

  /**
   * Returns the lineage for a message of the leader of `term`; null if the log has left that term while the message
   * waited for the disk. Such a message is dropped, because its receiver could not check it.
   * @param isWithinTerm whether the receiver accepts the message only if its log has reached this term. The term's
   *   first entry then stands for all earlier ones
   */
  #describeLog(term: number, isWithinTerm: boolean): readonly TermStart[] | null {
    const { log, snapshots } = this.#deps.raftContext();
    if (lastTerm(log) !== term) return null;
    const history = { log, checkpoint: snapshots.checkpoint };
    const start = isWithinTerm ? findTermStart(history, term) : null;
    return start === null ? listLineage(history) : [start];
  }

  /** Returns an entry of the log, from the disk if it was evicted; null if that has failed. */
  readonly #readEntry = (index: number): Entry | null => {
    const entry = entryAt(this.#deps.raftContext().log, index);
    return isEvicted(entry) ? (this.#deps.appliedState.loadEntries(index, [entry])?.[0] ?? null) : entry;
  };

  #sendSnapshotChunk(effect: Extract<RaftEffect, { type: 'snapshot.send' }>): void {
    const { type: _, to, ...request } = effect;
    const { state } = this.#deps;
    const { settings, snapshots } = this.#deps.raftContext();
    const latestTerms = this.#describeLog(request.term, false);
    // A leader that is still loading its checkpoint does not know the earlier terms yet. Raft repeats the chunk.
    if (latestTerms === null || state.appliedIndex < (snapshots.checkpoint?.index ?? 0)) return;
    const chunk = this.#deps.appliedState.readNextChunk(
      to,
      request.checkpoint,
      request.after,
      settings.maxMessageBytes,
    );
    if (chunk === null) return emit(this.outlet, { type: 'snapshot.unavailable', to });
    const lineage = chunk.after === null ? joinLineages(state.lineage.terms, latestTerms) : latestTerms;
    const [, termStart] = lineage.at(-1)!;
    this.#send(to, { type: 'snapshot.request', ...request, ...chunk, lineage, termStart });
  }

  /** Sends requests to the leader, or results back to a follower. A message to this node itself is handled directly. */
  #forward({ to, message }: EventOf<RequestsEffect, 'forward'>): void {
    if (to === this.#deps.id) return this.receive({ ...message, from: to });
    // Drop a response while this node's term is not durable; the sender retries as after a lost message. This can
    // happen to a sole voter, which becomes leader, and may finish queued work, before its disk has synced.
    if (message.type === 'forward.response' && !this.#deps.isTermDurable()) return;
    if (message.type !== 'forward.request') return this.#send(to, message);
    const reads = markForwarded(this.#deps.raftContext(), message.term, message.reads);
    this.#send(to, reads === message.reads ? message : { ...message, reads });
  }

  /** Asks the leader to send new commit indexes without delay, at most twice per election timeout. */
  #requestCommitIndex(): void {
    if (this.#deps.isStopped()) return;
    const { leader, term, settings } = this.#deps.raftContext();
    if (leader === null || leader === this.#deps.id) return;
    const nowMs = this.#deps.ports.nowMs();
    const latest = this.#commitRequest;
    if (latest.term === term && nowMs < latest.sentMs + settings.electionTimeoutMs / 2) return;
    this.#commitRequest = { term, sentMs: nowMs };
    this.#send(leader, { type: 'forward.request', term, entries: [], reads: [], awaitsCommit: true });
  }

  #send(to: string, body: Parameters<Ports['wire']['send']>[2]): void {
    this.#deps.ports.wire.send(this.#deps.id, to, body);
  }
}
