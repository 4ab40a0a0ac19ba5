import * as fc from 'fast-check';
import { assign, createMachine, sendTo } from 'xstate';
import {
  type ClusterStatus,
  type NodeSnapshots,
  type ProtocolDefinition,
  protocol,
} from '../../../src/core/maelstrom/protocol/definition.ts';
import { reply } from '../../../src/core/maelstrom/protocol/index.ts';
import { createClaim } from '../../../src/core/maelstrom/protocol/properties.ts';
import type { PropertyMonitor } from '../../../src/tools/monitor/property-monitor.ts';
import type { StepReport } from '../../../src/tools/processes/queued-monitor.ts';
import type { ProtocolProperty } from '../../../src/tools/workloads/user-protocol.ts';

/** Random runs of one node with a flag, and the verdicts of a monitor that evaluates the property in every state. */

type Step = { readonly isRequest: boolean; readonly flag: boolean };
export type Run = {
  readonly kind: ProtocolProperty['kind'];
  /** Where the property reads the flag. In the history, it is that the latest request has no reply. */
  readonly place: 'context' | 'child' | 'history';
  readonly hadFaults: boolean;
  readonly load: readonly Step[];
  /** The flags that are set before each look at the goals. */
  readonly watch: readonly (readonly boolean[])[];
};

const LOOKS = { deadline: 6, stable: 2 };
export const horizonFor = () => ({ deadlineMs: 100 * LOOKS.deadline, stableMs: 100 * LOOKS.stable });

export const runs: fc.Arbitrary<Run> = fc.record({
  kind: fc.constantFrom('sometimes', 'eventually', 'eventuallyAlways'),
  place: fc.constantFrom('context', 'child', 'history'),
  hadFaults: fc.boolean(),
  load: fc.array(fc.record({ isRequest: fc.boolean(), flag: fc.boolean() }), { maxLength: 60, size: 'max' }),
  watch: fc.array(fc.array(fc.boolean(), { maxLength: 3 }), { maxLength: 8 }),
});

const setFlag = assign(({ event }) => ({ flag: event.flag }));
const child = createMachine({ context: { flag: false }, on: { set: { actions: setFlag } } });

export function protocolOf(
  { kind, place }: Pick<Run, 'kind' | 'place'>,
  onCall = () => {},
): ProtocolDefinition {
  const actions = place === 'child' ? sendTo('child', ({ event }) => ({ ...event, type: 'set' })) : setFlag;
  const replyLater = reply(({ event }) => ({ type: 'echo', src: 'c1', msg_id: Object(event).latest }), {
    type: 'echo_ok',
  });
  const node = createMachine({
    context: { flag: false },
    ...(place === 'child' && { invoke: { id: 'child', src: child } }),
    on: { echo: { actions }, set: { actions }, respond: { actions: replyLater } },
  } as never);
  const property = createClaim(
    kind,
    'the flag is set',
    ({ n1 }: NodeSnapshots, { history }: ClusterStatus) => {
      onCall();
      if (place === 'history') return history.at(-1)?.reply === null;
      return (place === 'child' ? n1!.children.child! : { getSnapshot: () => n1 }).getSnapshot().context.flag;
    },
  );
  return protocol({ node, workload: 'echo', properties: [property] } as never);
}

/** The reports of the steps: those up to the end of the load, and those before each look. */
export function reportsOf({ place, load, watch }: Run): { load: StepReport[]; watch: StepReport[][] } {
  let latest = 0;
  const reportOf = ({ isRequest, flag }: Step): StepReport => {
    const ofPeer = { type: place === 'history' && !flag ? 'respond' : 'set', flag, latest };
    const body = isRequest ? { type: 'echo', flag, msg_id: ++latest } : ofPeer;
    return { type: 'message', src: isRequest ? 'c1' : 'n1', body, readings: [] };
  };
  const input = { id: 'n1', nodes: ['n1'], stored: {} };
  return {
    load: [{ type: 'start', input, lastCallId: 0, readings: [] }, ...load.map(reportOf)],
    watch: watch.map((flags) => flags.map((flag) => reportOf({ isRequest: false, flag }))),
  };
}

/** What the definitions in the documentation require: `held`, `not seen`, or a part of the text of the violation. */
export function expectedVerdict({ kind, place, hadFaults, load, watch }: Run): string {
  const states = [false];
  const take = ({ isRequest, flag }: Step) =>
    states.push(place === 'history' ? isRequest || (flag && states.at(-1)!) : flag);
  for (const step of load) take(step);
  if (kind === 'sometimes') return states.includes(true) ? 'held' : 'not seen';
  const calm = hadFaults ? load.length : load.findLastIndex(({ isRequest }) => isRequest) + 1;
  for (let look = 1, lastUnmet = 0; ; look += 1) {
    const since = states.length - 1;
    for (const flag of watch[look - 1] ?? []) take({ isRequest: false, flag });
    if (kind === 'eventually' && states.includes(true, calm)) return 'held';
    if (kind === 'eventually' || states.includes(false, since)) {
      lastUnmet = look;
      if (look >= LOOKS.deadline)
        return states.includes(true, load.length) ? 'did not stay' : 'never happened';
    } else if (look - lastUnmet >= LOOKS.stable) return 'held';
  }
}

export function verdictOf({ violation, judgements }: PropertyMonitor): string {
  return violation?.text ?? (judgements.every(({ status }) => status === 'held') ? 'held' : 'not seen');
}
