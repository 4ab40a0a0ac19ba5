import { counted } from '../../core/util/format.ts';
import { type HistoryEvent, operations } from '../histories/index.ts';
import { identity, show } from '../histories/json.ts';
import { contradiction, Problems } from '../histories/problems.ts';
import { MAELSTROM_RULES, nodeOf, outcomeBy, verdictOf } from './maelstrom.ts';
import type { HistoryVerdict, ProtocolWorkload } from './workload.ts';

/** Maelstrom's `echo`. */
export const echo: ProtocolWorkload = {
  ...MAELSTROM_RULES,
  name: 'echo',
  help: 'a node sends back what it gets',
  recorded: { operations: ['echo'], detectedBy: 'echo' },
  rule: 'each echo equals its request',
  replies: {},
  needs: 'one',
  clients: (options) => ({
    next(client) {
      const value = `Please echo ${options.prng.below(128)}`;
      return {
        node: nodeOf(client, options),
        operation: { f: 'echo', value },
        request: { type: 'echo', echo: value },
      };
    },
    ended: (_client, _call, reply) => outcomeBy(reply, true, (body) => body.echo),
    finalCalls: () => [],
  }),
  toOperations: ({ request }) => (request.type === 'echo' ? [{ f: 'echo', value: request.echo }] : []),
  check,
};

/** Maelstrom requires an echo for every request. Here, any fault but a partition excuses a missing one. */
function check(history: readonly HistoryEvent[]): HistoryVerdict {
  const isExcused = history.some(
    ({ process, f }) =>
      process === 'nemesis' && !/^((start-)?partition|heal|request|stop|(start|resume)$)/.test(f),
  );
  const problems = new Problems();
  let echoes = 0;
  for (const operation of operations(history, false)) {
    const { outcome, invocation, completion } = operation;
    const sent = show(invocation.value);
    const report = (type: string, got: string) =>
      problems.add(type, () =>
        contradiction(
          `A client sent ${sent} to ${invocation.node}, and got ${got}`,
          [],
          [operation, `${sent} → ${got}`],
        ),
      );
    if (outcome !== 'ok') {
      if (!isExcused && completion !== undefined) report('missing-echo', completion.error ?? 'no reply');
    } else if (identity(completion?.value ?? null) === identity(invocation.value ?? null)) echoes += 1;
    else report('wrong-echo', show(completion?.value));
  }
  return verdictOf(problems.result(echoes > 0), {
    ok: `${counted(echoes, 'echo', 'echoes')}, each equal to its request`,
    illegal: 'not every request came back',
    unknown: 'no request got a reply',
  });
}
