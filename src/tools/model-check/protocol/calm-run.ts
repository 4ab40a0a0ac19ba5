import type { AnyEventObject } from 'xstate';
import type { ClientCall, ProtocolDefinition } from '../../../core/maelstrom/protocol/definition.ts';
import { Prng } from '../../../core/util/prng.ts';
import type { HistoryEvent } from '../../histories/history.ts';
import type { Bursts, CalmCluster } from '../../workloads/calm-load.ts';
import type { Waiting } from '../../workloads/progress.ts';
import { RECOVERY_MS } from '../../workloads/time-limit.ts';
import type { Call, CallOutcome, Clients, OpenCall, ProtocolWorkload } from '../../workloads/workload.ts';
import type { FaultFreeRun } from './fault-free-run.ts';

/** The load of one run. */
export type Load = { readonly bursts: Bursts; readonly clients: Pick<Clients, 'next' | 'ended'> };

export type CalmRunOptions = Load & {
  readonly protocol: ProtocolDefinition;
  readonly workload: ProtocolWorkload;
  /** All nodes that get the workload's requests. */
  readonly servers: readonly string[];
  readonly hadFaults: boolean;
  readonly owesEveryReply: boolean;
  isOfWorkload(call: OpenCall): boolean;
  toEvents(calls: readonly ClientCall[]): readonly HistoryEvent[];
  findMalformed(call: Omit<ClientCall, 'start' | 'end'>): string | null;
};

/** A run without faults, as the rule of progress needs it. */
export type CalmRun = CalmCluster & {
  /** Why a chart has failed, or what is wrong with a reply. */
  findError(): string | null;
  execute<Result>(waiting: Waiting<Result>): Result;
};

export function createCalmRun(run: FaultFreeRun, options: CalmRunOptions): CalmRun {
  const { protocol, workload, clients, bursts, hadFaults } = options;
  /** The names of the clients by their numbers; null until the first call. The protocol's own clients have no number. */
  const names: (string | null)[] = [];
  let malformed: string | null = null;
  const findError = () => run.error ?? malformed;

  function begin(client: number, call: Call) {
    const name = names[client] ?? run.addClient();
    names[client] = name;
    const findReply = run.begin(name, call);
    const end = (reply: AnyEventObject | null | undefined) => {
      if (reply === undefined) return null;
      malformed ??= options.findMalformed({ ...call, client: name, reply });
      return clients.ended(client, call, malformed === null ? (reply ?? 'no reply') : 'malformed reply');
    };
    let outcome: CallOutcome | null = null;
    return {
      name,
      outcome() {
        outcome ??= end(findReply());
        return outcome;
      },
    };
  }

  return {
    workload,
    bursts,
    hadFaults,
    servers: options.servers.filter((name) => !run.down.includes(name)),
    away: run.down,
    owesEveryReply: options.owesEveryReply,
    limitMs: RECOVERY_MS,
    activity: run,
    prng: new Prng(1),
    clientKind: protocol.client === null ? 'default' : 'chart',
    mayIgnoreRequests: protocol.mayIgnoreRequests,
    mayLeaveOut: true,
    begin,
    findError,
    nowMs: () => run.nowMs,
    isOver: () => run.hasLeft || findError() !== null,
    listIdle: () =>
      [...names.keys()].filter((one) => !run.listOpen().some(({ client }) => client === names[one])),
    reserveClient: () => names.push(null) - 1,
    drawCall: (client) => clients.next(client),
    listOpen: () =>
      run
        .listOpen()
        .filter((one) => protocol.client !== null || names.includes(one.client) || options.isOfWorkload(one)),
    listUnanswered: () => run.listUnanswered().filter((one) => options.isOfWorkload(one)),
    listAwaited: (client) => run.listAwaited(client),
    giveUp: () => run.giveUp(),
    history: () => options.toEvents(run.history.calls),
    hasLateReply: (client) => run.hasLateReply(client),
    execute(waiting) {
      run.wait(0);
      for (let step = waiting.next(); ; step = waiting.next()) {
        if (step.done) return step.value;
        run.wait(step.value.ms, step.value.isDone);
      }
    },
  };
}
