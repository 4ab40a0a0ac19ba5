import type { Content, GossipMessage, MessageOf, Metadata } from '../../../../machines/gossip/messages.ts';
import { type Json, sameJson } from '../../../../machines/util/json.ts';
import { ClusterMetadata } from './cluster-metadata.ts';
import type { GossipDependencies } from './dependencies.ts';
import { chooseEpochAfter, PeerLink } from './link.ts';
import type { PeerProgress } from './readiness.ts';

/** A peer is unreachable if it has sent nothing for this long, or for two reply timeouts if that is longer. */
const UNREACHABLE_AFTER_MS = 5000;
/** The time after start-up at which a peer that has not sent any message yet counts as unreachable. */
const FIRST_CONTACT_TIMEOUT_MS = 1500;

type MembershipDependencies = Pick<
  GossipDependencies,
  'id' | 'seed' | 'epoch' | 'replyTimeoutMs' | 'send' | 'nowMs' | 'onEpoch' | 'onMetadata' | 'onForeignNode'
> & {
  /** Called once for each peer, before any of its messages is accepted. */
  onPeer(name: string): void;
  /** Called with the other members, at the start and whenever they change. */
  onMembers(others: readonly string[]): void;
  /** Called when the epoch of this node or of a peer has changed. */
  onEpochs(): void;
  /** Called for the first message from each run of a peer. */
  onPeerRun(name: string): void;
};

type Peer = {
  readonly link: PeerLink;
  /** The digest of the cluster metadata in the peer's latest hello message, which this node has merged. */
  mergedDigest: string | null;
  /** The time at which the peer's latest message was accepted; null before the first. */
  lastHeardMs: number | null;
};

/**
 * Knows which nodes belong to the cluster, and the epoch (restart number) of each. It exchanges both in hello messages,
 * adds them to each outgoing message, and rejects the messages of other clusters and of earlier runs.
 */
export class Membership {
  readonly metadata: ClusterMetadata;
  readonly #deps: MembershipDependencies;
  /** The other members, and the nodes outside the membership that have contacted this one. */
  readonly #peers = new Map<string, Peer>();
  /** The nodes of other clusters that have contacted this one. */
  readonly #foreignNodes = new Map<string, { readonly epoch: number; heardMs: number }>();
  #startedMs = 0;
  #epoch: number;

  constructor(deps: MembershipDependencies, metadata: Metadata) {
    this.#deps = deps;
    this.#epoch = deps.epoch;
    this.metadata = new ClusterMetadata(metadata, (after, before) => this.#applyMetadata(after, before));
  }

  start(): void {
    this.#startedMs = this.#deps.nowMs();
    this.#applyMembers();
  }

  get hasPeers(): boolean {
    return this.#peers.size > 0;
  }

  get otherMembers(): string[] {
    return this.metadata.members.filter((name) => name !== this.#deps.id);
  }

  /** The nodes of other clusters that have contacted this one recently. */
  get foreignNodes(): string[] {
    const recentNodes = [...this.#foreignNodes].filter(
      ([, { heardMs }]) => this.#assessContact(heardMs) === 'reachable',
    );
    return recentNodes.map(([name]) => name);
  }

  contactWith(name: string): PeerProgress['contact'] {
    return this.#assessContact(this.#peers.get(name)!.lastHeardMs);
  }

  /** Returns the latest known epoch (restart number) of every node, ordered by node name; 0 if it is unknown. */
  listEpochs(): readonly number[] {
    const { id } = this.#deps;
    return this.metadata.members.map((name) =>
      name === id ? this.#epoch : (this.#peers.get(name)?.link.peerEpoch ?? 0),
    );
  }

  /** Makes the peer reject all earlier messages, once it has got the next one. */
  raiseFence(name: string): void {
    this.#peers.get(name)!.link.raiseFence();
  }

  send(to: string, content: Content): void {
    this.#sendOn(this.#peers.get(to)!.link, to, content);
  }

  sendHello(to: string): void {
    this.#greet(to, this.#peers.get(to)!.link);
  }

  /** Learns the epochs in a message's header, and returns whether the message is current and comes from a peer. */
  accept(message: GossipMessage): boolean {
    const peer = this.#identifySender(message);
    if (peer === null) return false;
    const { isAccepted, isNewIncarnation, needsHello, higherOwnEpoch } = peer.link.receive(
      message,
      this.#epoch,
    );
    if (higherOwnEpoch !== null) this.#raiseEpoch(higherOwnEpoch);
    if (higherOwnEpoch !== null || isNewIncarnation) this.#deps.onEpochs();
    if (isNewIncarnation) this.#deps.onPeerRun(message.from);
    if (isAccepted || isNewIncarnation) peer.lastHeardMs = this.#deps.nowMs();
    if (needsHello) this.sendHello(message.from);
    return isAccepted;
  }

  handleHello({ from, metadata, digest }: MessageOf<'gossip.hello'>): void {
    const previousDigest = this.metadata.digest;
    this.#peers.get(from)!.mergedDigest = digest;
    if (digest === previousDigest) return;
    this.metadata.merge(metadata);
    // Send this node's metadata, which differs from the peer's. If the merge has changed it, all peers already got it.
    if (this.metadata.digest === previousDigest) this.sendHello(from);
  }

  #assessContact(heardMs: number | null): PeerProgress['contact'] {
    const { nowMs, replyTimeoutMs } = this.#deps;
    if (heardMs === null)
      return nowMs() - this.#startedMs < FIRST_CONTACT_TIMEOUT_MS ? 'unknown' : 'unreachable';
    return nowMs() - heardMs < Math.max(UNREACHABLE_AFTER_MS, 2 * replyTimeoutMs)
      ? 'reachable'
      : 'unreachable';
  }

  #applyMetadata(after: Metadata, before: Metadata): void {
    if (!sameJson(after.memberships, before.memberships)) this.#applyMembers();
    this.#deps.onMetadata(after, before);
    for (const [name, { link }] of this.#peers) if (link.peerEpoch > 0) this.sendHello(name);
  }

  #applyMembers(): void {
    for (const name of this.otherMembers) if (!this.#peers.has(name)) this.#addPeer(name);
    this.#deps.onMembers(this.otherMembers);
  }

  #addPeer(name: string): Peer {
    const peer: Peer = { link: new PeerLink(), mergedDigest: null, lastHeardMs: null };
    this.#peers.set(name, peer);
    this.#deps.onPeer(name);
    return peer;
  }

  /**
   * Returns the peer that has sent a message. Returns null if the sender is not known to belong to this cluster, or has
   * metadata that this node has not merged. The two then exchange their metadata in hello messages.
   */
  #identifySender(message: GossipMessage): Peer | null {
    const { from, epoch, digest } = message;
    if (from === this.#deps.id) return null;
    const peer = this.#peers.get(from);
    const foreignNode = this.#foreignNodes.get(from);
    if (foreignNode?.epoch === epoch) foreignNode.heardMs = this.#deps.nowMs();
    if (message.type === 'gossip.hello' && epoch > 0) return this.#identifyHelloSender(message);
    const isMerged = digest === this.metadata.digest || digest === peer?.mergedDigest;
    if (peer !== undefined && isMerged) return peer;
    this.#greet(from, peer?.link ?? new PeerLink());
    return null;
  }

  #identifyHelloSender({ from, epoch, metadata }: MessageOf<'gossip.hello'>): Peer | null {
    if (!this.metadata.isForeign(metadata)) {
      this.#foreignNodes.delete(from);
      return this.#peers.get(from) ?? this.#addPeer(from);
    }
    // Respond only once, or two nodes of different clusters would respond to each other forever.
    if (this.#foreignNodes.get(from)?.epoch === epoch) return null;
    this.#foreignNodes.set(from, { epoch, heardMs: this.#deps.nowMs() });
    this.#deps.onForeignNode(from, metadata);
    this.#greet(from, new PeerLink());
    return null;
  }

  #raiseEpoch(knownEpoch: number): void {
    this.#epoch = chooseEpochAfter(knownEpoch, `${this.#deps.seed} ${this.#deps.epoch}`);
    this.#deps.onEpoch(this.#epoch);
  }

  #greet(to: string, link: PeerLink): void {
    this.#sendOn(link, to, { type: 'gossip.hello', metadata: this.metadata.value });
  }

  #sendOn(link: PeerLink, to: string, content: Content): void {
    const body = { ...link.headerFields(this.#epoch), digest: this.metadata.digest, ...content };
    this.#deps.send(to, body as { readonly [name: string]: Json });
  }
}
