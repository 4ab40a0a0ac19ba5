import { lengthOf } from '../../machines/json.ts';
import type { LoggedOperation } from '../../machines/operations.ts';
import { emit, listen } from './cell.ts';
import { Duties } from './duties.ts';
import type { Notice } from './notices.ts';
import type { Ports } from './ports.ts';
import type { RaftReplica } from './raft-replica.ts';
import type { Streams } from './replica.ts';

/** The space of an operation around its content. */
const ENTRY_BYTES = 100;
/** When the log has not taken a declaration within this time, the node sends it again. */
const DECLARE_MS = 2000;

/**
 * Lets a node do its part for the user's machines: it declares their versions, compares its results with the leader's,
 * and runs timers and promises while it leads. Call it before the replica starts.
 */
export function runMachines(
  id: string,
  replica: RaftReplica,
  ports: Omit<Ports, 'disk'>,
  streams: Streams,
): void {
  const { timers, wallMs, nowMs } = ports;
  const { registers } = replica;
  const queue: LoggedOperation[] = [];
  const flush = () => {
    // No client waits for the outcomes.
    const request = { client: '', msgId: null, reader: 0, sinceMs: nowMs(), minIndex: 0 };
    const requests = queue.splice(0).map((op) => ({ ...request, op, bytes: lengthOf(op) + ENTRY_BYTES }));
    replica.requests.submit(requests, nowMs());
    replica.endTurn();
  };
  /** Operations arise while entries are applied. They wait until that is over, and then share one turn. */
  const submit = (op: LoggedOperation) => {
    if (queue.push(op) === 1) timers.set('submit', 0, flush);
  };
  const warning = (kind: Notice['kind']) => (text: string) => emit(streams.notices, { kind, text });
  const stateOf = (name: string) => registers.actors.stateOf(name);
  const duties = new Duties({ timers, wallMs, submit, stateOf, warn: warning('failed action') });
  const declare = () => {
    const op = registers.versions.declarationOf(id);
    if (op === null) return;
    submit({ ...op, voters: registers.membership.voters });
    timers.set('declare', DECLARE_MS, declare);
  };
  let ledTerm: number | null = null;
  listen(streams.leaderChanges, ({ leader, term }) => {
    ledTerm = leader === id ? term : null;
    duties.changeLeader(registers.appliedTerm === ledTerm);
    if (leader !== null) timers.set('declare', 0, declare);
  });
  // A new leader first applies the entries of earlier terms. Most of their promises have ended, and must not run again.
  registers.onTerm = (term) => duties.changeLeader(term === ledTerm);
  /** After an upgrade, the entries for earlier versions leave the log, so that a node can start without these. */
  const truncate = (isAsked: boolean) => {
    if (replica.raft.snapshot.context.log.base.index < registers.versions.upgradedAt) {
      submit({ type: 'compact' });
      timers.set('compact', DECLARE_MS, () => truncate(true));
    } else if (isAsked)
      warning('upgraded')(
        'the upgrade of a machine is complete: this node no longer needs the earlier version',
      );
  };
  registers.onRestore = () => {
    duties.restore(registers.waitingActors());
    if (registers.versions.upgradedAt > 0) timers.set('compact', 0, () => truncate(false));
  };
  registers.actors.onActed = (acted) => duties.follow(acted);
  registers.audit.host = { id, timers, submit, leads: () => duties.leads, warn: warning('disagreement') };
}
