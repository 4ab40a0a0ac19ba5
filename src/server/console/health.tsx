import type { ComponentChildren } from 'preact';
import { counted, formatBytes, formatMs, formatNumber } from '../../core/util/index.ts';
import { tint } from '../../tools/ui/inspect/page/index.ts';
import type { ConflictStatus } from '../stores/conflict/status.ts';
import type { DatabaseHealth, WorkerHealth, WorkersHealth } from '../stores/postgres/health.ts';
import type { ClusterHealth, MemberHealth } from '../stores/raft/health.ts';
import { Fact } from './parts.tsx';

/** The health of a cluster: a verdict, what needs attention, and a card for each member or worker. */

export function RaftHealth({ node, leader, members, warnings }: ClusterHealth) {
  const summary = `${counted(members.length, 'member')}, ${leader === null ? 'without a leader' : `led by ${leader}`}`;
  return (
    <Overview summary={summary} warnings={warnings}>
      {members.map((member) => (
        <MemberCard key={member.id} {...member} isSelf={member.id === node} />
      ))}
    </Overview>
  );
}

export function PostgresHealth({ node, partitions, workers, database, warnings }: WorkersHealth) {
  const summary =
    database === null ? 'No lease on PostgreSQL' : `${counted(workers.length, 'worker')} on PostgreSQL`;
  return (
    <Overview summary={summary} warnings={warnings}>
      {workers.map((worker) => (
        <WorkerCard key={worker.address} {...worker} total={partitions} isSelf={worker.id === node} />
      ))}
      {database === null ? null : <DatabaseCard {...database} />}
    </Overview>
  );
}

export function ConflictHealth({
  node,
  mode,
  keys,
  conflicts,
  keyMemoryRatio,
  peers,
  warnings,
}: ConflictStatus) {
  return (
    <Overview summary={`${counted(1 + peers.length, 'node')} in mode ${mode}`} warnings={warnings}>
      <Card name={node} isSelf tag={UP}>
        <Fact name="Keys" share={Math.min(1, keyMemoryRatio)} isBad={keyMemoryRatio >= 1}>
          {formatNumber(keys)} ({Math.round(100 * keyMemoryRatio)} % of the limit)
        </Fact>
        {mode === 'vv' ? <Fact name="Conflicts">{counted(conflicts, 'key')}</Fact> : null}
      </Card>
      {peers.map(({ id, isReachable, lagMs, clockSkewMs }) => (
        <Card key={id} name={id} tag={isReachable ? UP : DOWN}>
          <Fact name="Lag">{formatMs(lagMs)}</Fact>
          <Fact name="Clock skew">{isReachable ? formatMs(Math.abs(clockSkewMs)) : null}</Fact>
        </Card>
      ))}
    </Overview>
  );
}

type OverviewProps = {
  readonly summary: string;
  readonly warnings: readonly string[];
  readonly children: ComponentChildren;
};

function Overview({ summary, warnings, children }: OverviewProps) {
  const verdict =
    warnings.length === 0 ? 'Nothing needs' : counted(warnings.length, 'thing needs', 'things need');
  return (
    <>
      <div class="heading">
        <h1>
          {summary}.{' '}
          <span class={warnings.length === 0 ? 'verdict well' : 'verdict wrong'}>{verdict} attention.</span>
        </h1>
      </div>
      {warnings.length === 0 ? null : (
        <ul class="problem warnings">
          {warnings.map((text) => (
            <li key={text}>{text}</li>
          ))}
        </ul>
      )}
      <ul class="members">{children}</ul>
    </>
  );
}

type Tag = readonly [text: string, colour: string];
const UP: Tag = ['reachable', 'good'];
const DOWN: Tag = ['unreachable', 'lost'];

type CardProps = {
  readonly name: string;
  readonly isSelf?: boolean;
  readonly tag: Tag;
  readonly children?: ComponentChildren;
};

function Card({ name, isSelf, tag: [text, colour], children }: CardProps) {
  return (
    <li class="sheet" data-member={name}>
      <header class="row">
        <h2>{name}</h2>
        {isSelf ? <i>serves this page</i> : null}
        <span class="grow" />
        <span class="tag" style={tint(colour)}>
          {text}
        </span>
      </header>
      {children === undefined ? null : <dl>{children}</dl>}
    </li>
  );
}

function MemberCard(member: MemberHealth & { readonly isSelf: boolean }) {
  const { id, role, isSelf, isReachable, version, appliedIndex, lagEntries, catchUp, disk } = member;
  const snapshot = catchUp?.snapshot;
  const rate = catchUp === null ? '' : `, receives ${formatBytes(catchUp.receivedBytesPerSecond)}/s`;
  return (
    <Card name={id} isSelf={isSelf} tag={isReachable ? [role, role === 'leader' ? 'accent' : 'soft'] : DOWN}>
      <Fact name="Lag" isBad={catchUp?.isTooSlow}>
        {lagEntries === null ? null : counted(lagEntries, 'entry', 'entries') + rate}
      </Fact>
      {snapshot ? (
        <Fact name="Snapshot" share={snapshot.items / Math.max(1, snapshot.totalItems)}>
          {formatNumber(snapshot.items)} of {counted(snapshot.totalItems, 'item')}
        </Fact>
      ) : null}
      <Fact name="Applied">{appliedIndex === null ? null : `log entry ${formatNumber(appliedIndex)}`}</Fact>
      <Fact name="Data">
        {disk && `${formatBytes(disk.fileBytes)}, of which ${formatBytes(disk.reusableBytes)} unused`}
      </Fact>
      <Fact name="Disk" share={disk ? 1 - disk.freeBytes / disk.totalBytes : undefined} isBad={disk?.isFull}>
        {disk && `${formatBytes(disk.freeBytes)} of ${formatBytes(disk.totalBytes)} free`}
      </Fact>
      <Fact name="Version">{version}</Fact>
    </Card>
  );
}

function WorkerCard(worker: WorkerHealth & { readonly total: number; readonly isSelf: boolean }) {
  const { id, isSelf, isReachable, address, version, partitions, total, leaseMs, leaseLeftMs } = worker;
  return (
    <Card name={id} isSelf={isSelf} tag={isReachable ? ['worker', 'good'] : DOWN}>
      <Fact name="Partitions" share={partitions / total}>
        {partitions} of {total}
      </Fact>
      <Fact name="Lease" share={leaseLeftMs / leaseMs} isBad={leaseLeftMs < leaseMs / 2}>
        {formatMs(leaseLeftMs)} of {formatMs(leaseMs)} left
      </Fact>
      <Fact name="Address">{address}</Fact>
      <Fact name="Version">{version}</Fact>
    </Card>
  );
}

function DatabaseCard({ version, bytes, oldestTransactionMs, standbys }: DatabaseHealth) {
  return (
    <Card name="PostgreSQL" tag={['primary', 'refusal']}>
      <Fact name="Disk">{formatBytes(bytes)} of tables and indexes</Fact>
      <Fact name="Vacuum">
        {oldestTransactionMs < 1000 ? 'not held back' : `held back for ${formatMs(oldestTransactionMs)}`}
      </Fact>
      {standbys.length === 0 ? <Fact name="Standby">none</Fact> : null}
      {standbys.map(({ name, mode, lagBytes }, position) => (
        <Fact key={position} name="Standby">
          {lagBytes === null
            ? `${name}; its lag needs pg_read_all_stats`
            : `${name} (${mode}), ${formatBytes(lagBytes)} behind`}
        </Fact>
      ))}
      <Fact name="Version">{version}</Fact>
    </Card>
  );
}
