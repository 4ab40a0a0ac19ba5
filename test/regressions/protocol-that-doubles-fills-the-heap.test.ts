// `check` looked at the heap only once in 128 steps, and `sim` never did. A list or a message that doubled in each step
// ended the process without a report.
import { describe, expect, it } from 'vitest';
import { assign, createMachine, raise } from 'xstate';
import { eventually, protocol, send } from '../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../src/tools/model-check/check.ts';
import { CALM, drawProtocolOptions } from '../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../src/tools/simulator/protocol-run.ts';
import { summarizeProtocol } from '../../src/tools/simulator/read-options.ts';
import { SOAK } from '../support/more.ts';

const ping = send('n1', { type: 'ping', text: 'a' });
const later = raise({ type: 'ping' }, { delay: 10 });

function define(actions: object[]) {
  return protocol({
    node: createMachine({ context: { log: [0] }, entry: ping, on: { ping: { actions } } } as never),
    network: { lossy: false },
    properties: [eventually('never', () => false)],
  });
}

function simulate(actions: object[]) {
  const definition = define(actions);
  return new ProtocolRun(definition, {
    ...drawProtocolOptions(1, { ...summarizeProtocol(definition), nodes: 1 }),
    ...CALM,
  }).run().failure;
}

describe.each<[string, object[], string]>([
  ['a list', [ping, assign({ log: ({ context }) => [...context.log, ...context.log] })], 'the field "log"'],
  [
    'a body',
    [send('n1', ({ event }) => ({ type: 'ping', text: Object(event).text.repeat(2) }))],
    'the message "ping"',
  ],
  ['its messages', Array(20).fill(ping), '"ping"'],
])('a chart that multiplies %s', (_, actions, culprit) => {
  it('ends check with a report', () => {
    const result = check(define(actions), { nodes: 1, batch: 1 } as never);
    expect(result.verdict).toBe('unknown');
    expect(result.reason).toContain(culprit);
  });

  it('fails sim', () => {
    expect(simulate(actions)).toContain(culprit);
  });
});

if (SOAK)
  it('a chart that multiplies its timers fails sim', () => {
    expect(simulate([later, later])).toContain('running timers');
  });
