import { createMachine } from 'xstate';
import {
  type ProtocolDefinition,
  type ProtocolRole,
  protocol,
} from '../../../../src/core/maelstrom/protocol/index.ts';

export type Options = Partial<
  Omit<ProtocolDefinition, 'network'> & Pick<ProtocolRole, 'durable' | 'failures'>
> & { network?: object };

/** A protocol from the config of a machine. By default, n1 gets one request `go`. */
export function define(config: object, options: Options): ProtocolDefinition {
  return protocol({ node: createMachine(config), requests: [['n1', { type: 'go' }]], ...options } as never);
}

/** States that begin with the first of these when `go` arrives. */
export function startingWith(states: object) {
  return { initial: 'idle', states: { idle: { on: { go: Object.keys(states)[0] } }, ...states } };
}
