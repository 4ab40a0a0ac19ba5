import * as v from 'valibot';
import { isRecovering, isVoter, lastIndex } from '../../../../machines/raft/index.ts';
import { parseJson } from '../../../../machines/util/index.ts';
import { type Line, packageVersion } from '../../../core/platform/index.ts';
import { describeReplay } from '../../../core/replica/raft/index.ts';
import type { DiskUse } from '../../../core/storage/files/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { PeerTransport } from '../../transport/peer-transport.ts';
import type { DiskWatch } from '../disk-watch.ts';
import {
  describeLackOfSpace,
  describeMemberDisk,
  describeMissingLeader,
  describeSilence,
  describeStall,
} from './advice.ts';
import { type CatchUp, describeCatchUp, LagMeter } from './catch-up.ts';
import type { DeletionCapacity } from './deletion-capacity.ts';
import { differs, type Scrubber, type ScrubResult } from './scrubber.ts';
import type { ServedReplica } from './state/served-state.ts';

/** The state that a snapshot replaces is removed in the background, and usually fills the disk for less than this time. */
const OLD_STATE_REMOVAL_MS = 10_000;

/** `DiskUse` as health reports and `GET /status` encode it. */
type DiskReport = Omit<DiskUse, 'headroomBytes'> & { readonly roomBytes: number };

function encodeDiskUse({ headroomBytes, isFull, ...sizes }: DiskUse): DiskReport {
  return { ...sizes, roomBytes: headroomBytes, isFull };
}

export function decodeDiskUse({ roomBytes, ...fields }: DiskReport): DiskUse {
  return { ...fields, headroomBytes: roomBytes };
}

/** The status of one member, as reported by `GET /status`. A field is null if this node has no recent value for it. */
export type MemberHealth = {
  readonly id: string;
  readonly role: 'leader' | 'follower' | 'learner';
  /** Whether this node has a recent report from the member. */
  readonly isReachable: boolean;
  /** The version of actorum that the member runs. */
  readonly version: string | null;
  readonly appliedIndex: number | null;
  /** The number of committed entries that the member lacks, as the leader knows it. */
  readonly lagEntries: number | null;
  /** The member's catch-up progress, or null if it is not lagging. */
  readonly catchUp: CatchUp | null;
  readonly disk: DiskReport | null;
  /** Where it serves etcd's protocol, as of its latest report; left out if it does not. */
  readonly etcdUrl?: string | undefined;
};

/** The response of `GET /status`: the cluster's health as one node sees it. It is available even without a leader. */
export type ClusterHealth = {
  readonly node: string;
  readonly leader: string | null;
  readonly term: number;
  readonly members: readonly MemberHealth[];
  /** The problems that need an operator's attention, as one message each. */
  readonly warnings: readonly string[];
};

const count = v.pipe(v.number(), v.finite());
/** The health report that each member sends to the others. `followers` is empty except in the leader's report. */
const REPORT = v.object({
  version: v.string(),
  etcdUrl: v.optional(v.string()),
  appliedIndex: count,
  /** Whether the member has log entries or a part of a snapshot. */
  hasLog: v.boolean(),
  isReceivingSnapshot: v.boolean(),
  isRecovering: v.boolean(),
  isStalled: v.boolean(),
  lacksRoomForDeletions: v.optional(v.boolean()),
  /** The result of the member's latest scrub. */
  audit: v.optional(v.object({ index: count, hash: count })),
  deletionLimit: v.optional(count),
  disk: v.nullable(
    v.object({
      totalBytes: count,
      freeBytes: count,
      fileBytes: count,
      reusableBytes: count,
      roomBytes: count,
      isFull: v.boolean(),
    }),
  ),
  followers: v.array(
    v.object({
      id: v.string(),
      lagEntries: count,
      catchUp: v.nullable(
        v.object({
          logBytes: count,
          snapshot: v.nullable(v.object({ items: count, totalItems: count, bytes: count })),
          receivedBytesPerSecond: count,
          writtenBytesPerSecond: count,
          isTooSlow: v.boolean(),
        }),
      ),
    }),
  ),
});
export type Report = v.InferOutput<typeof REPORT>;
const MESSAGE = v.object({ report: REPORT });
const MESSAGE_START = '{"report":';
/** The response to a report from a node that is no member. The leader's log no longer reaches such a node. */
const NOT_A_MEMBER = `${MESSAGE_START}"not a member"}`;

/** The interval between two calls of `HealthMonitor.tick`. */
export const REPORT_MS = 1000;
/** A member also reports between two ticks if its headroom has changed by this share. */
const REPORTED_HEADROOM_CHANGE = 1 / 8;
/** A member's health report is ignored once it is this old, and the member then counts as unreachable. */
const STALE_MS = 5000;
/** A node is stalled when it has applied none of the entries that it lacks for this many ticks. */
const STALL_TICKS = 5;
/** The interval at which the progress of a lagging follower is logged. */
const PROGRESS_MS = 5000;

/** When a catch-up was logged, whether the line said "too slow", and the index that the follower had applied. */
type LoggedCatchUp = { readonly atMs: number; readonly isTooSlow: boolean; readonly appliedIndex: number };

export type HealthDependencies = {
  readonly id: string;
  readonly replica: ServedReplica;
  readonly transport: PeerTransport;
  /** Tracks how full the disk is. Null if the node has no data directory. */
  readonly disk: DiskWatch | null;
  readonly scrubber: Pick<Scrubber, 'latest'>;
  readonly deletions: DeletionCapacity;
  nowMs(): number;
  notify(notice: Notice): void;
};

/**
 * Collects the health of all members. Each member sends a report to the others once a second, over the same connections
 * as Raft. `GET /status` shows the reports, and `QuorumSpace` derives the cluster's limits from them.
 */
export class HealthMonitor {
  /** Increases with each tick and each received report, so that a result that depends on them can be cached. */
  updateCount = 0;
  readonly #deps: HealthDependencies;
  readonly #startedMs: number;
  readonly #meter = new LagMeter();
  readonly #reports = new Map<string, { readonly report: Report; readonly heardMs: number }>();
  /** The latest line that was logged for each follower that is catching up. */
  readonly #logged = new Map<string, LoggedCatchUp>();
  readonly #version = packageVersion();
  #etcdUrl: string | undefined;
  #followers: Report['followers'] = [];
  /** The applied index at the latest tick, and for how many ticks in a row it should have risen. */
  #standstill = { index: 0, ticks: 0 };
  /** The members that were stalled or catching up at the latest tick. */
  #lagging: readonly MemberHealth[] = [];
  #hasLoggedReplay = false;
  #lastChunkMs = Number.NEGATIVE_INFINITY;
  #reportedHeadroomBytes = 0;

  constructor(deps: HealthDependencies) {
    this.#deps = deps;
    this.#startedMs = deps.nowMs();
  }

  /** Measures this node's health, sends the report to the other members, and logs the progress of lagging followers. */
  tick(): void {
    const { replica, nowMs } = this.#deps;
    const { context } = replica.raft.snapshot;
    const reachable = context.peers.filter((peer) => this.reportOf(peer) !== null);
    this.#followers = this.#meter.measure(
      context,
      reachable,
      (to) => replica.snapshotProgressOf(to),
      nowMs(),
    );
    this.#deps.disk?.tick();
    this.#deps.deletions.tick();
    this.#checkProgress();
    this.#lagging = this.#members().filter(
      ({ id, catchUp }) => catchUp !== null || this.reportOf(id)?.isStalled,
    );
    this.updateCount += 1;
    this.sendReport();
    this.#logReplay();
    this.#logCatchUps();
  }

  /** True if the cluster commits entries and this node applies none, as when its disk hangs. */
  get isStalled(): boolean {
    const { index, ticks } = this.#standstill;
    return ticks >= STALL_TICKS && index === this.#deps.replica.state.appliedIndex;
  }

  #checkProgress(): void {
    const { id, replica, notify } = this.#deps;
    const { commitIndex, peers } = replica.raft.snapshot.context;
    const index = replica.state.appliedIndex;
    const isBehind =
      index < Math.max(commitIndex, ...peers.map((peer) => this.reportOf(peer)?.appliedIndex ?? 0));
    const standsStill = isBehind && index === this.#standstill.index && !replica.isApplying;
    this.#standstill = { index, ticks: standsStill ? this.#standstill.ticks + 1 : 0 };
    if (this.#standstill.ticks === STALL_TICKS) notify({ kind: 'slow follower', text: describeStall(id) });
  }

  /** Whether a member was stalled or catching up at the latest tick. */
  isLagging(node: string): boolean {
    return this.#lagging.some(({ id }) => id === node);
  }

  /** The space that each other member had left at its latest report, however old that is. */
  listPeerHeadroom(): { readonly [node: string]: number } {
    const pairs = [...this.#reports].flatMap(([id, { report }]) =>
      report.disk === null ? [] : [[id, report.disk.roomBytes]],
    );
    return Object.fromEntries(pairs);
  }

  announceEtcd(url: string): void {
    this.#etcdUrl = url;
    this.sendReport();
  }

  /** Counts the size of applied log entries. If they have used much of the headroom, the other members are told at once. */
  countApplied(bytes: number): void {
    this.#meter.countWritten(bytes);
    this.#deps.disk?.countWritten(bytes);
    this.#reportChangedHeadroom();
  }

  /** The latest measurement of this node's disk; undefined without a data directory. */
  get ownDisk(): DiskUse | undefined {
    return this.#deps.disk?.use;
  }

  /** True while this node receives a snapshot, and until it has had time to remove the state that the snapshot replaces. */
  get isReceivingSnapshot(): boolean {
    return this.#hasChunks || this.#deps.nowMs() - this.#lastChunkMs < OLD_STATE_REMOVAL_MS;
  }

  get #hasChunks(): boolean {
    return this.#deps.replica.raft.snapshot.context.snapshots.incoming !== null;
  }

  /** Measures this node's disk now; undefined without a data directory. */
  measureDisk(): DiskUse | undefined {
    // A follower with an old state measures its disk at each chunk of a snapshot.
    if (this.#hasChunks) this.#lastChunkMs = this.#deps.nowMs();
    this.#deps.disk?.measure();
    this.#reportChangedHeadroom();
    return this.ownDisk;
  }

  /**
   * Fast writes can use all headroom between two ticks. With a stale report, the leader would keep a history that does
   * not fit here. This node would postpone its checkpoint until that no longer fits into the reserve.
   */
  #reportChangedHeadroom(): void {
    const changeBytes = Math.abs((this.ownDisk?.headroomBytes ?? 0) - this.#reportedHeadroomBytes);
    if (changeBytes > REPORTED_HEADROOM_CHANGE * this.#reportedHeadroomBytes) this.sendReport();
  }

  /** Returns the latest scrub that a member has reported. */
  scrubOf(node: string): ScrubResult | undefined {
    return this.reportOf(node)?.audit;
  }

  /** Reports whether a member has log entries or a part of a snapshot. Returns null if it has sent no recent health report. */
  hasLog(node: string): boolean | null {
    return this.reportOf(node)?.hasLog ?? null;
  }

  /** Extracts and stores the health reports from a peer's incoming lines, and returns the remaining lines. */
  takeReports(lines: readonly Line[], from: string): readonly Line[] {
    if (!lines.some(isReport)) return lines;
    this.#takeReport(lines.findLast(isReport)?.text ?? '', from);
    return lines.filter((line) => !isReport(line));
  }

  #takeReport(text: string, from: string): void {
    const { replica, transport } = this.#deps;
    if (text === NOT_A_MEMBER) return replica.readGate.markRemoved();
    const message = v.safeParse(MESSAGE, parseJson(text));
    if (!message.success) return;
    const { report } = message.output;
    this.#reports.set(from, { report, heardMs: this.#deps.nowMs() });
    this.updateCount += 1;
    const { leader, peers } = replica.raft.snapshot.context;
    const knowsMembers = leader !== null && replica.readGate.obstacle === null;
    if (knowsMembers && !peers.includes(from)) transport.send(from, NOT_A_MEMBER);
  }

  /** @param obstacle why this node would start no new cluster: see `Bootstrap.obstacle` */
  describe(obstacle: string | null = null): ClusterHealth {
    const { id, replica } = this.#deps;
    const { leader, term, membership } = replica.raft.snapshot.context;
    const members = this.#members();
    const warnings = members.flatMap((member) => this.#warningsOf(member));
    if (leader === null)
      warnings.unshift(describeMissingLeader(id, membership, (member) => this.reportOf(member), obstacle));
    return { node: id, leader, term, members, warnings };
  }

  #members(): readonly MemberHealth[] {
    const { id: self, replica } = this.#deps;
    const { leader, membership, peers } = replica.raft.snapshot.context;
    // A slow link also delays heartbeats, so a follower may know no leader. The leader's last report still holds then.
    const reporters = leader === null ? peers : [leader];
    const followers = reporters.flatMap((id) => this.reportOf(id)?.followers ?? []);
    return [self, ...peers].toSorted().map((id) => {
      const report = this.reportOf(id);
      const follower = followers.find((one) => one.id === id);
      const role = isVoter(membership, id) ? 'follower' : 'learner';
      return {
        id,
        role: id === leader ? 'leader' : role,
        isReachable: report !== null,
        version: report?.version ?? null,
        appliedIndex: report?.appliedIndex ?? null,
        lagEntries: id === leader ? 0 : (follower?.lagEntries ?? null),
        catchUp: follower?.catchUp ?? null,
        disk: report?.disk ?? null,
        etcdUrl: (report ?? this.#reports.get(id)?.report)?.etcdUrl,
      };
    });
  }

  #warningsOf({ id, isReachable, lagEntries, catchUp, disk }: MemberHealth): string[] {
    if (!isReachable) return [this.#describeSilence(id)];
    const warnings: string[] = [];
    if (this.reportOf(id)?.lacksRoomForDeletions) warnings.push(describeLackOfSpace(id));
    if (disk?.isFull) warnings.push(describeMemberDisk(id, disk, this.reportOf(id)!.isReceivingSnapshot));
    if (catchUp !== null) warnings.push(describeCatchUp(id, lagEntries ?? 0, catchUp));
    if (this.reportOf(id)?.isStalled && !catchUp?.snapshot) warnings.push(describeStall(id));
    if (this.reportOf(id)?.isRecovering) warnings.push(`${id} does not vote until it has the whole log`);
    if (differs(this.scrubOf(id), this.#deps.scrubber.latest))
      warnings.push(
        `${id} and ${this.#deps.id} have different data, and either may have the only copy of some writes; back up both. If the other members form a majority, move the directory of one away, and restart it`,
      );
    return warnings;
  }

  #describeSilence(id: string): string {
    return this.#deps.nowMs() - this.#startedMs < STALE_MS
      ? `${this.#deps.id} has just started, and has no report from ${id} yet`
      : describeSilence(id, this.#deps.replica.raft.snapshot.context.leader !== null);
  }

  /** Returns the report of a member, which may be this node; null if it has sent no recent one. */
  reportOf(node: string): Report | null {
    if (node === this.#deps.id) return this.#ownReport();
    const heard = this.#reports.get(node);
    return heard !== undefined && this.#deps.nowMs() - heard.heardMs < STALE_MS ? heard.report : null;
  }

  #ownReport(): Report {
    const { raft, state } = this.#deps.replica;
    const { log, snapshots } = raft.snapshot.context;
    return {
      version: this.#version,
      etcdUrl: this.#etcdUrl,
      appliedIndex: state.appliedIndex,
      hasLog: lastIndex(log) > 0 || snapshots.incoming !== null,
      isReceivingSnapshot: this.isReceivingSnapshot,
      isRecovering: isRecovering(raft.snapshot.context),
      isStalled: this.isStalled,
      lacksRoomForDeletions: this.#deps.deletions.lacksSpace,
      audit: this.#deps.scrubber.latest,
      deletionLimit: this.#deps.deletions.limit,
      disk: this.#deps.disk && encodeDiskUse(this.#deps.disk.use),
      followers: this.#followers,
    };
  }

  /** Reports to the connected members now. After an election, clients of a new cluster soon ask for its members. */
  sendReport(): void {
    const { transport, replica } = this.#deps;
    const { peers } = replica.raft.snapshot.context;
    const text = JSON.stringify({ report: this.#ownReport() });
    this.#reportedHeadroomBytes = this.ownDisk?.headroomBytes ?? 0;
    for (const { id, isConnected } of transport.peers())
      if (isConnected && peers.includes(id)) transport.send(id, text);
  }

  /** Logs the progress of this node's replay at each tick, and then its end. A short replay logs nothing. */
  #logReplay(): void {
    const { id, replica, notify } = this.#deps;
    const { replay } = replica;
    if (replay !== null) notify({ kind: 'catching up', text: describeReplay(id, replay) });
    else if (this.#hasLoggedReplay) notify({ kind: 'catching up', text: `${id} has replayed its log` });
    this.#hasLoggedReplay = replay !== null;
  }

  /** Logs the progress of lagging followers. The leader logs all of them, and a follower only itself. */
  #logCatchUps(): void {
    const { id: self, replica, notify } = this.#deps;
    const leads = replica.raft.snapshot.context.leader === self;
    const nowMs = this.#deps.nowMs();
    for (const { id, appliedIndex, lagEntries, catchUp } of this.#members()) {
      if (lagEntries === null || appliedIndex === null || !(leads || id === self)) continue;
      const logged = this.#logged.get(id);
      if (catchUp === null) {
        // The leader also reports no catch-up for a follower that it does not hear.
        const hasCaughtUp = lagEntries === 0 || appliedIndex > (logged?.appliedIndex ?? appliedIndex);
        if (hasCaughtUp && this.#logged.delete(id))
          notify({ kind: 'catching up', text: `${id} has caught up` });
        continue;
      }
      const { isTooSlow } = catchUp;
      if (logged?.isTooSlow === isTooSlow && nowMs - logged.atMs < PROGRESS_MS) continue;
      this.#logged.set(id, { atMs: nowMs, isTooSlow, appliedIndex });
      const text = describeCatchUp(id, lagEntries, catchUp);
      notify({ kind: isTooSlow ? 'slow follower' : 'catching up', text });
    }
  }
}

function isReport({ text }: Line): boolean {
  return text.startsWith(MESSAGE_START);
}
