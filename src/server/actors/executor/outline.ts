import { type AnyStateMachine, createMachine } from 'xstate';
import { fromJson } from '../../../../machines/util/index.ts';
import { plainText } from '../../../client/wire/rich-json.ts';
import { definitionOf } from '../../../core/runtime/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { setupOf, statesOf } from '../../../core/xstate/index.ts';
import { type ActorType, ActorTypes, CLUSTER_META, listMachines } from '../model/actor-types.ts';
import { REAL_ENVIRONMENT } from '../model/environment.ts';

/**
 * The user's machines as plain data: their states, transitions and settings, without code. A node with an executor
 * process never imports the user's modules. This outline is enough for it to route requests, serve reads and draw
 * charts.
 */
export type Outline = {
  readonly files: readonly string[];
  readonly fingerprint: number;
  readonly hasHook: boolean;
  /** The result of `ActorTypes.listWarnings`. */
  readonly warnings: readonly string[];
  readonly types: readonly {
    /** The machine's config without its functions, as JSON. */
    readonly definition: string;
    /** The configs of all machines that this machine can invoke or spawn, directly or indirectly, as JSON. */
    readonly children: readonly string[];
    /** The client-visible `meta` of each state as JSON, keyed by state id. */
    readonly metas: ReadonlyMap<string, string>;
    /** The machine's named delays that are constants rather than functions, for display in charts. */
    readonly delays: { readonly [name: string]: unknown };
    readonly hasSchemas: boolean;
    readonly settings: Omit<ActorType, 'machine' | 'exported' | 'chain' | 'schemas'>;
  }[];
};

export function describeTypes(types: ActorTypes): Outline {
  return {
    files: types.files,
    fingerprint: types.fingerprint,
    hasHook: types.authorize !== undefined,
    warnings: types.listWarnings(),
    types: types.all.map(({ machine, exported: _, chain: __, schemas, ...settings }) => ({
      definition: describeMachine(machine),
      children: listMachines(machine).slice(1).map(describeMachine),
      metas: describeMetas(machine),
      delays: Object.fromEntries(
        Object.entries(setupOf(machine).delays).filter(([, delay]) => typeof delay === 'number'),
      ),
      hasSchemas: schemas !== null,
      settings,
    })),
  };
}

function describeMachine(machine: AnyStateMachine): string {
  return plainText(definitionOf({ config: withoutData(machine.config) }, setupOf(machine).actions));
}

/** Removes `context`, `output`, `meta` and `input` from a state's config, because they can be large or cyclic. */
function withoutData(config: { readonly [field: string]: unknown }): object {
  const { context: _, output: __, meta: ___, states, invoke, ...rest } = config;
  const childStates = Object.entries(states ?? {}).map(([key, state]) => [key, withoutData(state)]);
  const invokes = [invoke ?? []].flat().map((invocation) => ({ ...invocation, input: undefined }));
  return {
    ...rest,
    invoke: invokes,
    ...(states !== undefined && { states: Object.fromEntries(childStates) }),
  };
}

function describeMetas(machine: AnyStateMachine): ReadonlyMap<string, string> {
  const metas = new Map<string, string>();
  for (const { id, meta, parent } of statesOf(machine)) {
    if (meta === undefined) continue;
    const fields = parent === undefined && isFields(meta) ? Object.entries(meta) : null;
    const shown =
      fields === null ? meta : Object.fromEntries(fields.filter(([name]) => !CLUSTER_META.includes(name)));
    try {
      metas.set(id, plainText(shown));
    } catch {
      // Omit a `meta` that cannot be serialized, such as a cyclic one. The machine can still use it in the executor.
    }
  }
  return metas;
}

/** Builds the node's actor types from an `Outline`. Their machines have states and transitions, but cannot run. */
export function buildOutlinedTypes({ types, files, fingerprint }: Outline): ActorTypes {
  const named = types.map(({ definition, children, metas, delays, hasSchemas, settings }) => {
    const actors = Object.fromEntries(
      children.map((child, position) => [
        `#${position}`,
        createMachine(fromJson(child) as AnyStateMachine['config']),
      ]),
    );
    const machine = createMachine(
      fromJson(definition) as AnyStateMachine['config'],
      { actors, delays } as never,
    ) as AnyStateMachine;
    for (const node of statesOf(machine)) {
      const meta = metas.get(node.id);
      if (meta !== undefined) Object.assign(node, { meta: fromJson(meta) });
    }
    return { name: settings.name, machine, outlined: { ...settings, schemas: hasSchemas ? {} : null } };
  });
  const runStep = (): never => {
    throw new Error(
      'only the executor can run a step, because the node has only the outline of the machines',
    );
  };
  return Object.assign(new ActorTypes(named, { ...REAL_ENVIRONMENT, runStep }), { files, fingerprint });
}
