import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { RegisterEffect, RegisterEvent } from '../../../machines/register/linear.machine.ts';
import { linearRegisterMachine } from '../../../machines/register/linear.machine.ts';
import type { Json } from '../../../machines/util/json.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof linearRegisterMachine;

const VALUES = [null, 1, { a: [2] }];

function* listOperations(values: readonly Json[]): Iterable<RegisterEvent> {
  yield { type: 'read', key: 'x' };
  for (const ifIndex of [0, 1, 2]) yield { type: 'delete', key: 'x', ifIndex };
  yield { type: 'delete', key: 'x' };
  for (const value of values) {
    yield { type: 'write', key: 'x', value };
    yield { type: 'write', key: 'x', value, lease: '7' };
    for (const ifIndex of [0, 1, 2]) yield { type: 'write', key: 'x', value, ifIndex };
    for (const createIfNotExists of [true, false]) {
      yield { type: 'cas', key: 'x', from: value, to: 1, createIfNotExists };
    }
  }
}

function createModel(values: readonly Json[]): Model<Machine> {
  const events = [...listOperations(values)];
  return {
    machine: linearRegisterMachine,
    inputs: [undefined],
    events: () => events,
    serialize: ({ value, context }) => JSON.stringify([value, context.value]),
  };
}

/** The expected outcome of an operation, from a plain `Map`. All operations have index 1. */
export function applyToMap(store: Map<string, Json>, event: RegisterEvent): RegisterEffect['outcome'] {
  const storedValue = store.get('x');
  if (event.type === 'read') {
    return storedValue === undefined
      ? { type: 'read_ok', value: null }
      : { type: 'read_ok', value: storedValue, written: 1 };
  }
  if (event.type === 'cas') {
    const error = { type: 'error', text: '' } as const;
    if (storedValue === undefined && !event.createIfNotExists) return { ...error, code: 20 };
    if (storedValue !== undefined && !isDeepStrictEqual(storedValue, event.from))
      return { ...error, code: 22 };
    store.set('x', event.to);
    return { type: 'cas_ok' };
  }
  if (event.ifIndex !== undefined && event.ifIndex !== (storedValue === undefined ? 0 : 1)) {
    return { type: 'error', text: '', code: 22 };
  }
  if (event.type === 'delete') {
    store.delete('x');
    return { type: 'delete_ok' };
  }
  store.set('x', event.value);
  return { type: 'write_ok' };
}

/** Every operation has exactly one response, the same as that of the map. */
const reference: Reference<Machine> = () => {
  const store = new Map<string, Json>();
  let metadata = { created: 0, version: 0, lease: null as string | null };
  return ({ event, after, effects }) => {
    const expected = applyToMap(store, event);
    if (expected.type === 'delete_ok') metadata = { created: 0, version: 0, lease: null };
    if (expected.type === 'write_ok' || expected.type === 'cas_ok')
      metadata = { created: 1, version: metadata.version + 1, lease: 'lease' in event ? '7' : null };
    const { created, version, lease } = after.context;
    assert.deepEqual({ created, version, lease }, metadata);
    const responses = effects.map(({ outcome }) =>
      outcome.type === 'error' ? { ...outcome, text: '' } : outcome,
    );
    assert.deepEqual(responses, [expected]);
    // The register must show that its key is absent, so that its memory can be freed.
    assert.deepEqual(
      [after.matches('present'), after.context.value],
      [store.has('x'), store.get('x') ?? null],
    );
  };
};

export const registerModel = createModel(VALUES);

export const registerTests = chartTests<Machine>({
  machine: linearRegisterMachine,
  // The register is absent, or present with one of the values.
  worlds: [{ model: registerModel, states: 1 + VALUES.length }],
  walks: [
    {
      model: createModel([...VALUES, '1', 1.5, [], { b: 1, c: null }, { c: null, b: 1 }]),
      seed: 1,
      count: 20,
      steps: 50,
    },
  ],
  reference,
});
