import { ERROR } from '../../../machines/error-codes.ts';
import { hasTransitionFor, type ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { truncated } from '../../core/util/format.ts';
import type { CalmCluster } from './calm-load.ts';
import { type ClientDriver, NO_TIMEOUT_MS } from './client-driver.ts';
import type { Stall, Waiting } from './progress.ts';
import { type ReplyBody, replyProblem } from './replies.ts';
import { TimeLimit } from './time-limit.ts';
import { held, type Judgement, waived } from './verdict.ts';
import type { Exchange, OptionalRequest, Reply } from './workload.ts';

/**
 * Tests a request that a workload's problem has, but that its load does not need. The exchanges go to one node of a calm
 * cluster, and use keys that the history lacks, so a node without this request passes everything else.
 */

export type OptionalRequestRun = Pick<
  CalmCluster,
  'workload' | 'servers' | 'mayIgnoreRequests' | 'limitMs' | 'activity' | 'nowMs'
> & {
  readonly clients: ClientDriver;
  /** Absent if the nodes are not those of a user's protocol. */
  readonly protocol: ProtocolDefinition | undefined;
  readonly nodes: readonly string[];
};

/** The pause before a read is repeated. A store may apply an update after its reply. */
const REPEAT_MS = 500;

export function* judgeOptionalRequest(
  run: OptionalRequestRun,
  { types, play }: OptionalRequest,
): Waiting<Judgement | Stall> {
  const { protocol, nodes, workload } = run;
  const [type] = types;
  const leaveOut = (reason: string) => waived(type, `"${type}" was not tested, because ${reason}`);
  if (protocol?.client) return leaveOut('the protocol has a client chart');
  const handlesAll = (name: string) =>
    !protocol || types.every((one) => hasTransitionFor(roleOf(protocol.roles, nodes, name).node, one));
  const node = run.servers.find(handlesAll);
  if (node === undefined) return leaveOut('no node has a transition for it');
  const fail = (problem: string): Stall => ({
    nodes: [node],
    problem,
    cause: { kind: 'malformed-reply' },
  });
  // Only a transition for this very type shows that the node means to serve it. A program may do anything with a type
  // that it does not know.
  const isDeclared = protocol !== undefined && roleOf(protocol.roles, nodes, node).node.events.includes(type);
  const mustReply = isDeclared && !run.mayIgnoreRequests;
  const limit = new TimeLimit(run.nowMs, run.activity, run.limitMs);
  const exchanges = play();
  let beganMs = run.nowMs();
  for (let step = exchanges.next(); !step.done;) {
    const { request, expected, isRepeatable } = step.value;
    const reply = yield* ask(run, node, step.value, mustReply ? limit : null);
    if (typeof reply === 'string')
      return mustReply
        ? fail(`never replied to "${request.type}" ${limit.text} on a calm network`)
        : leaveOut(`a node did not reply to "${request.type}"`);
    if (reply.type === 'error' && !(isRepeatable && reply.code === ERROR.keyDoesNotExist))
      return leaveOut(`a node replied to "${request.type}" with the error ${reply.code}`);
    const malformed = replyProblem(workload.replies, request.type, reply, node);
    if (malformed !== undefined)
      return isDeclared || request.type !== type ? fail(malformed) : leaveOut(`a node ${malformed}`);
    if (expected?.holds(reply) ?? true) {
      step = exchanges.next(reply);
      beganMs = run.nowMs();
    } else if (isRepeatable && !limit.hasPassed(beganMs)) yield { ms: REPEAT_MS };
    else return fail(describeMismatch(step.value, reply));
  }
  return held(type);
}

/** @param limit how long to wait for the reply; with null, the client's usual timeout applies */
function* ask(
  { clients }: OptionalRequestRun,
  node: string,
  { client = 1, request }: Exchange,
  limit: TimeLimit | null,
): Waiting<Reply> {
  let reply: Reply | undefined;
  const onReply = (given: Reply) => {
    reply = given;
  };
  const isDone = () => reply !== undefined;
  clients.sendExtra(`optional ${client}`, node, request, onReply, limit ? NO_TIMEOUT_MS : undefined);
  if (limit === null) yield { ms: Number.POSITIVE_INFINITY, isDone };
  else yield* limit.wait(isDone);
  return reply ?? 'no reply';
}

function describeMismatch({ request, expected }: Exchange, reply: ReplyBody): string {
  const { msg_id: _id, in_reply_to: _request, ...body } = reply;
  return `replied to ${JSON.stringify(request)} with ${truncated(JSON.stringify(body))}, but ${expected!.text}`;
}
