import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { AnyEventObject, AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import {
  listCharts,
  listClients,
  type ProtocolDefinition,
} from '../../src/core/maelstrom/protocol/definition.ts';
import { membersByRole, roleOf } from '../../src/core/maelstrom/protocol/roles.ts';
import { machinesIn, withChildMachines } from '../../src/core/runtime/introspection/machines.ts';
import { Coverage, mutantsOf, type PartialModel, pathsOf, takePath } from '../../src/tools/paths/index.ts';
import { bindToNodes, countNodes } from '../../src/tools/workloads/user-protocol.ts';
import { MaelstromCluster } from '../core/maelstrom/protocol/maelstrom-cluster.ts';
import { SOAK } from '../support/more.ts';
import { expectRunnableExport } from '../tools/ui/charts/exports.ts';

// Every example runs as a Maelstrom node if it is a protocol, survives its export, and gives model-based tests.

function listExamples(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : listExamples(path);
    const isChart =
      /(?<!\.test)\.ts$/.test(path) && /createMachine\(|\bprotocol\(/.test(readFileSync(path, 'utf8'));
    return isChart ? [path] : [];
  });
}

const FILES = listExamples('examples');
const PROTOCOLS = FILES.filter((file) => file.startsWith(join('examples', 'protocols')));
const anything = () => () => {};

/** Searches a model, and takes its real paths with coverage. Its mutants must be valid machines. */
function expectPaths(model: PartialModel<AnyStateMachine>): void {
  const { paths } = pathsOf({ ...model, maxStates: 20 });
  const coverage = new Coverage(model.machine);
  for (const path of paths) if (path.kind === 'real') takePath(path, coverage, anything);
  const { transitions, untaken } = coverage.report();
  expect(untaken.length).toBeLessThan(transitions);
  if (SOAK || transitions < 5) expect(mutantsOf(model.machine).length).toBeGreaterThan(0);
}

describe.each(PROTOCOLS)('%s', (file) => {
  async function run() {
    const definition: ProtocolDefinition = (await import(resolve(file))).default;
    const nodes = Array.from({ length: countNodes(definition) }, (_, index) => `n${index + 1}`);
    const cluster = new MaelstromCluster(definition, nodes);
    cluster.advance(2000);
    const unanswered: string[] = [];
    for (const [index, requests] of listClients(bindToNodes(definition, nodes)).entries()) {
      const replies: AnyEventObject[] = [];
      for (const [node, body] of requests) {
        const request = typeof body === 'function' ? body(...replies) : body;
        const reply = cluster.call(`c${index + 1}`, node, request);
        if (reply === null) unanswered.push(request.type);
        else replies.push(reply);
      }
    }
    return { definition, nodes, cluster, unanswered };
  }

  it("serves Maelstrom's clients", async () => {
    const { definition, cluster, unanswered } = await run();
    // Without a workload, a request may only start the protocol.
    if (definition.workload === null) expect(cluster.messageCount).toBeGreaterThan(0);
    else
      expect({ unanswered, replied: cluster.replies.length > 0 }).toEqual({ unanswered: [], replied: true });
  });

  it('survives its export', async () => {
    const definition: ProtocolDefinition = (await import(resolve(file))).default;
    const model = Object(definition.workload).model ?? [];
    const charts = machinesIn({ all: [...listCharts(definition), model].flat() }, file);
    for (const { machine } of withChildMachines(charts)) expectRunnableExport(machine);
  });

  it('has paths, with the messages of a real run as events', async () => {
    const { definition, nodes, cluster } = await run();
    for (const id of nodes) {
      const { node: machine } = roleOf(definition.roles, nodes, id);
      const steps = cluster.steps.filter(
        (step) => step.node === id && step.machine === machine && step.before && !step.isIgnored,
      );
      if (steps.length === 0) continue;
      const eventsAt = ({ value }: AnyMachineSnapshot) =>
        steps
          .filter(({ before }) => JSON.stringify(Object(before).value) === JSON.stringify(value))
          .slice(0, 5);
      const outputs = Object.fromEntries(
        steps.flatMap(({ event }) => ('output' in event ? [[Object(event).actorId, [event.output]]] : [])),
      );
      const input = { id, nodes, roles: membersByRole(definition.roles, nodes), stored: {} };
      const events = (state: AnyMachineSnapshot) => eventsAt(state).map(({ event }) => event);
      // A call that has only failed in this run has no known output.
      if ('rpc' in machine.implementations.actors) outputs.rpc = [];
      expectPaths({ machine, inputs: [input], outputs, events });
    }
  });
});

/** The data that the other examples need, by the ids of their machines. */
const SAMPLES: { readonly [id: string]: Partial<PartialModel<AnyStateMachine>> } = {
  agent: {
    events: [{ type: 'ASK', text: 'Where is my order?' }],
    outputs: { answer: [[{ role: 'assistant', content: 'On its way.' }]] },
  },
  batch: { events: [{ type: 'START', files: ['a.png'] }] },
  booking: { events: [{ type: 'HOLD', seats: ['left'] }] },
  document: { events: [{ type: 'WRITE', text: 'first', token: 1 }] },
  lease: { events: [{ type: 'ACQUIRE', holder: 'ann', ms: 1000 }] },
  list: { events: [{ type: 'ADD', text: 'milk' }] },
};

describe.each(FILES.filter((file) => !PROTOCOLS.includes(file)))('%s', (file) => {
  const loadMachines = async () => withChildMachines(machinesIn(await import(resolve(file)), file));

  it('survives its export', async () => {
    const machines = await loadMachines();
    expect(machines).not.toEqual([]);
    for (const { machine } of machines) expectRunnableExport(machine);
  });

  it('has paths', async () => {
    for (const { machine } of await loadMachines())
      expectPaths({ machine, inputs: [{ id: 'a' }], ...SAMPLES[machine.id] });
  });
});
