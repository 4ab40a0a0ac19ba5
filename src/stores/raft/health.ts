import * as v from 'valibot';
import { parseJson } from '../../../machines/json.ts';
import { lastIndex } from '../../../machines/raft/log.ts';
import { isVoter } from '../../../machines/raft/membership.ts';
import { isRecovering } from '../../../machines/raft/recovery.ts';
import { monotonicMs } from '../../host/clock.ts';
import type { Line } from '../../host/lines.ts';
import { packageVersion } from '../../host/package.ts';
import type { Notice } from '../../protocol/notice.ts';
import type { RaftReplica } from '../../replica/raft/raft-replica.ts';
import type { DiskUse } from '../../storage/files/disk-space.ts';
import type { PeerTransport } from '../../transport/peer-transport.ts';
import { type DiskWatch, describeFullDisk } from '../disk-watch.ts';
import { type CatchUp, describeCatchUp, LagMeter } from './catch-up.ts';
import type { FullestDisk } from './growth-gate.ts';

/** One member in the answer of `GET /status`. A field is null while this node has no recent report with it. */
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
  /** Null for a member that keeps up. */
  readonly catchUp: CatchUp | null;
  readonly disk: DiskUse | null;
};

/** The answer of `GET /status`: the cluster as one node sees it, also without a leader. */
export type ClusterHealth = {
  readonly node: string;
  readonly leader: string | null;
  readonly term: number;
  readonly members: readonly MemberHealth[];
  /** What needs the attention of an operator, one sentence each. */
  readonly warnings: readonly string[];
};

const count = v.pipe(v.number(), v.finite());
/** What each member tells the others about itself. Only the leader has `followers`. */
const REPORT = v.object({
  version: v.string(),
  appliedIndex: count,
  hasLog: v.boolean(),
  isRecovering: v.boolean(),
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
type Report = v.InferOutput<typeof REPORT>;
const MESSAGE = v.object({ report: REPORT });
const MESSAGE_START = '{"report":';

/** The interval between two calls of `HealthMonitor.tick`. */
export const REPORT_MS = 1000;
/** An older report does not count. */
const STALE_MS = 5000;
/** The interval between two log lines about one follower that catches up. */
const PROGRESS_MS = 5000;

export type HealthHost = {
  readonly id: string;
  readonly replica: RaftReplica;
  readonly transport: PeerTransport;
  /** Null for a node without a data directory. */
  readonly disk: DiskWatch | null;
  notify(notice: Notice): void;
};

/**
 * Collects the health of all members. Each member sends a report to the others once a second, beside the messages of
 * Raft. No decision of Raft depends on a report.
 */
export class HealthMonitor {
  readonly #host: HealthHost;
  readonly #meter = new LagMeter();
  readonly #reports = new Map<string, { readonly report: Report; readonly heardMs: number }>();
  /** The followers whose catch-up is in the log, with the time and the kind of the latest line. */
  readonly #logged = new Map<string, { readonly atMs: number; readonly isTooSlow: boolean }>();
  readonly #version = packageVersion();
  #followers: Report['followers'] = [];

  constructor(host: HealthHost) {
    this.#host = host;
  }

  /** Measures this node, reports to the other members, and logs the progress of followers. */
  tick(): void {
    const { replica } = this.#host;
    const { context } = replica.raft.snapshot;
    const reachable = context.peers.filter((peer) => this.#reportOf(peer) !== null);
    this.#followers = this.#meter.measure(context, reachable, (to) => replica.sentTo(to), monotonicMs());
    this.#host.disk?.tick();
    this.#sendReport();
    this.#logCatchUps();
  }

  /** Counts applied entries. The other members learn at once if these have filled the disk. */
  countApplied(bytes: number): void {
    this.#meter.countWritten(bytes);
    const { disk } = this.#host;
    const wasFull = disk?.use.isFull;
    disk?.countWritten(bytes);
    if (disk?.use.isFull !== wasFull) this.#sendReport();
  }

  /** The reachable member with the least room; null if none has a data directory. */
  fullestDisk(): FullestDisk | null {
    const { id: self, replica, disk: own } = this.#host;
    let fullest = own && { id: self, disk: own.use };
    for (const id of replica.raft.snapshot.context.peers) {
      const disk = this.#reportOf(id)?.disk;
      if (disk && (fullest === null || disk.roomBytes < fullest.disk.roomBytes)) fullest = { id, disk };
    }
    return fullest;
  }

  /** Whether a member has any log entries; null if it does not answer. */
  hasLog(node: string): boolean | null {
    return this.#reportOf(node)?.hasLog ?? null;
  }

  /** Takes the reports out of the lines that a peer has sent, and returns the other lines. */
  takeReports(lines: readonly Line[], from: string): readonly Line[] {
    if (!lines.some(isReport)) return lines;
    const message = v.safeParse(MESSAGE, parseJson(lines.findLast(isReport)?.text ?? ''));
    if (message.success) this.#reports.set(from, { report: message.output.report, heardMs: monotonicMs() });
    return lines.filter((line) => !isReport(line));
  }

  describe(): ClusterHealth {
    const { id, replica } = this.#host;
    const { leader, term } = replica.raft.snapshot.context;
    const members = this.#members();
    const warnings = members.flatMap((member) => this.#warningsOf(member));
    if (leader === null) warnings.unshift(`${id} knows no leader; bring a majority of the voters back`);
    return { node: id, leader, term, members, warnings };
  }

  #members(): readonly MemberHealth[] {
    const { id: self, replica } = this.#host;
    const { leader, membership, peers } = replica.raft.snapshot.context;
    const followers = leader === null ? [] : (this.#reportOf(leader)?.followers ?? []);
    return [self, ...peers].toSorted().map((id) => {
      const report = this.#reportOf(id);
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
      };
    });
  }

  #warningsOf({ id, isReachable, version, lagEntries, catchUp, disk }: MemberHealth): string[] {
    if (!isReachable) return [`${id} does not answer; start it, or remove it from the cluster`];
    const warnings: string[] = [];
    if (disk?.isFull) warnings.push(describeFullDisk(id, disk));
    if (catchUp !== null) warnings.push(describeCatchUp(id, lagEntries ?? 0, catchUp));
    if (this.#reportOf(id)?.isRecovering) warnings.push(`${id} does not vote until it has the whole log`);
    if (version !== this.#version)
      warnings.push(`${id} runs version ${version}, and ${this.#host.id} runs ${this.#version}`);
    return warnings;
  }

  #reportOf(node: string): Report | null {
    if (node === this.#host.id) return this.#ownReport();
    const heard = this.#reports.get(node);
    return heard !== undefined && monotonicMs() - heard.heardMs < STALE_MS ? heard.report : null;
  }

  #ownReport(): Report {
    const { raft, state } = this.#host.replica;
    return {
      version: this.#version,
      appliedIndex: state.appliedIndex,
      hasLog: lastIndex(raft.snapshot.context.log) > 0,
      isRecovering: isRecovering(raft.snapshot.context),
      disk: this.#host.disk?.use ?? null,
      followers: this.#followers,
    };
  }

  #sendReport(): void {
    const { transport, replica } = this.#host;
    const { peers } = replica.raft.snapshot.context;
    const text = JSON.stringify({ report: this.#ownReport() });
    for (const { id, isConnected } of transport.peers())
      if (isConnected && peers.includes(id)) transport.send(id, text);
  }

  /** The leader logs the progress of each follower, and a follower logs its own. */
  #logCatchUps(): void {
    const { id: self, replica, notify } = this.#host;
    const leads = replica.raft.snapshot.context.leader === self;
    const nowMs = monotonicMs();
    for (const { id, isReachable, lagEntries, catchUp } of this.#members()) {
      if (lagEntries === null || !isReachable || !(leads || id === self)) continue;
      const logged = this.#logged.get(id);
      if (catchUp === null) {
        if (this.#logged.delete(id)) notify({ kind: 'catching up', text: `${id} has caught up` });
        continue;
      }
      const { isTooSlow } = catchUp;
      if (logged?.isTooSlow === isTooSlow && nowMs - logged.atMs < PROGRESS_MS) continue;
      this.#logged.set(id, { atMs: nowMs, isTooSlow });
      const text = describeCatchUp(id, lagEntries, catchUp);
      notify({ kind: isTooSlow ? 'slow follower' : 'catching up', text });
    }
  }
}

function isReport({ text }: Line): boolean {
  return text.startsWith(MESSAGE_START);
}
