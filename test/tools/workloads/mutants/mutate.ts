import { type AnyStateMachine, createMachine, enqueueActions } from 'xstate';
import type { ProtocolDefinition } from '../../../../src/core/maelstrom/protocol/definition.ts';
import { mutantsOf } from '../../../../src/tools/paths/index.ts';

type Named<T> = readonly [name: string, mutant: T];
type Collect = (args: { enqueue: object }, params: unknown) => void;

/** The protocols that lack one transition, action or guard in the chart of their nodes, its children or their clients. */
export function mutate(protocol: ProtocolDefinition): Named<ProtocolDefinition>[] {
  const role = protocol.roles[0]!;
  const ofClient = protocol.client === null ? [] : mutateChart(protocol.client);
  return [
    ...mutateChart(role.node).map(
      ([name, node]) => [name, { ...protocol, roles: [{ ...role, node }] }] as const,
    ),
    ...ofClient.map(([name, client]) => [`client ${name}`, { ...protocol, client }] as const),
  ];
}

function mutateChart(chart: AnyStateMachine): Named<AnyStateMachine>[] {
  const own = mutantsOf(chart).filter(({ kind }) => kind !== 'misdirected');
  const children = Object.entries(chart.implementations.actors).filter(
    ([key, logic]) => key !== 'rpc' && 'root' in Object(logic),
  );
  const parts = { config: chart.config, actions: chart.implementations.actions };
  return [
    ...own.map(({ name, machine }) => [name, machine] as const),
    ...splitActions(parts).map(
      ([name, { config, actions }]) =>
        [
          name.replace(/\b(config|actions|on) /g, ''),
          createMachine(config as never, { ...chart.implementations, actions } as never),
        ] as const,
    ),
    ...children.flatMap(([key, child]) =>
      mutateChart(child as AnyStateMachine).map(
        ([name, mutant]) => [`${key} ${name}`, chart.provide({ actors: { [key]: mutant } })] as const,
      ),
    ),
  ];
}

/**
 * `mutantsOf` drops a `handle` or an `enqueueActions` as a whole. These copies of a config drop only its updates, or only
 * its messages.
 */
function splitActions<Part>(part: Part): Named<Part>[] {
  const { type, collect } = Object(part) as { type?: unknown; collect: Collect };
  if (type === 'xstate.enqueueActions') {
    if (!String(collect).includes('enqueue.assign(') || !/enqueue(\.emit)?\(/.test(String(collect)))
      return [];
    const ignore = () => {};
    const ignoring = (method: string): ProxyHandler<object> => ({
      get: (all, name) => (name === method ? ignore : Reflect.get(all, name)),
    });
    const changed = (handler: ProxyHandler<object>) =>
      enqueueActions((args, params) =>
        collect({ ...args, enqueue: new Proxy(args.enqueue, handler) }, params),
      ) as Part;
    return [
      ['without its update', changed(ignoring('assign'))],
      ['without its messages', changed({ ...ignoring('emit'), apply: ignore })],
    ];
  }
  if (typeof part !== 'object' || part === null) return [];
  return Object.entries(part).flatMap(([key, inner]) =>
    splitActions(inner).map(
      ([name, mutant]) =>
        [`${key} ${name}`, Object.assign(Array.isArray(part) ? [] : {}, part, { [key]: mutant })] as const,
    ),
  );
}
