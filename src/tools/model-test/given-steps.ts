import { inspect } from 'node:util';
import type { AnyStateMachine } from 'xstate';
import { asObject } from '../../core/util/containers.ts';
import { counted, messageOf } from '../../core/util/format.ts';
import { findExamples, SIMULATED_FAILURE } from '../paths/events.ts';
import { toSource } from './source.ts';
import { type Ending, type ModelStep, type Subject, TestPath } from './test-path.ts';

/** The option `steps`: how a failure prints it, and how a test takes it. */

/**
 * A step that takes its data from an option, by an index from 0: from `events`, or from the actor's `outputs` or `errors`.
 * The kind `input` can only come first, and chooses one of `inputs`.
 */
export type ExampleStep =
  | { readonly kind: 'input' | 'event'; readonly example: number }
  | ({ readonly kind: 'result' | 'failure'; readonly example: number } & Ending);

export type GivenStep<M extends AnyStateMachine = AnyStateMachine> = ModelStep<M> | ExampleStep;

const FIELDS = { event: 'event', result: 'output', failure: 'error' } as const;

/** The examples from which a step takes its data. */
function listExamples(before: TestPath, step: GivenStep): readonly unknown[] {
  const { events = [], outputs, errors } = before.subject.model;
  if (!('actor' in step)) return typeof events === 'function' ? [...events(before.state)] : events;
  return findExamples(step.kind === 'result' ? outputs : errors, before.findCall(step).child) ?? [];
}

/** The lines of the options that repeat a path. */
export function formatSteps(last: TestPath): string[] {
  const { inputs = [], node } = last.subject.model;
  const input = inputs.length > 1 ? toSource(inputs[last.input]) : undefined;
  return [
    ...(node ? [`  node: '${node}',`] : []),
    ...(input ? [`  inputs: [${input}],`] : []),
    '  steps: [',
    ...(input === null ? [`    { kind: 'input', example: ${last.input} },`] : []),
    ...last
      .list()
      .slice(1)
      .map((path) => `    ${formatStep(path)},`),
    '  ],',
  ];
}

function formatStep({ step, previous }: TestPath): string {
  if (step!.kind === 'wait' || step!.kind === 'restart') return toSource(step)!;
  const { [FIELDS[step!.kind]]: data, ...rest } = asObject(step);
  const examples = listExamples(previous!, step!);
  const isDefault =
    step!.kind === 'result'
      ? data === undefined && examples[0] === undefined
      : step!.kind === 'failure' && examples.length === 0 && messageOf(data).startsWith(SIMULATED_FAILURE);
  if (isDefault) return toSource(rest)!;
  const source = toSource({ ...rest, [FIELDS[step!.kind]]: data });
  if (source !== null) return source;
  // A function in `events` creates new objects at each call.
  const index = examples.includes(data)
    ? examples.indexOf(data)
    : examples.findIndex((one) => looksLike(one, data));
  return toSource({ ...rest, example: index })!;
}

/** @returns the end of the path for each input @throws Error if the machine cannot take a step */
export function takeSteps(subject: Subject, steps: readonly GivenStep[]): TestPath[] {
  const { inputs = [undefined] } = subject.model;
  const [first] = steps;
  const take = (path: TestPath, step: GivenStep, index: number) => {
    try {
      if (step.kind !== 'input') return path.take(resolve(path, step));
      if (index > 0) throw new RangeError('only the first step can choose an input');
      return path;
    } catch (cause) {
      throw new Error(`The machine cannot take step ${index + 1} of \`steps\`: ${messageOf(cause)}`, {
        cause,
      });
    }
  };
  const all = [...inputs.keys()];
  const chosen = first?.kind === 'input' ? [pick(all, first.example, 'inputs')] : all;
  return chosen.map((input) => steps.reduce(take, TestPath.start(subject, input)));
}

const OPTIONS = { event: 'events', result: 'outputs', failure: 'errors' } as const;

function resolve(path: TestPath, step: GivenStep): ModelStep {
  if ('example' in step) {
    const { example, ...rest } = step;
    const kind = step.kind as keyof typeof FIELDS;
    return { ...rest, [FIELDS[kind]]: pick(listExamples(path, step), example, OPTIONS[kind]) } as ModelStep;
  }
  if (step.kind !== 'failure' || !(step.error instanceof Error)) return step;
  // Programs compare errors by their identity, which a printed error lacks.
  const source = toSource(step.error);
  const examples = source === null ? [] : listExamples(path, step);
  const twin = examples.includes(step.error) ? step.error : examples.find((one) => toSource(one) === source);
  return { ...step, error: twin ?? step.error };
}

function pick<T>(examples: readonly T[], index: number, option: string): T {
  if (index in examples) return examples[index]!;
  throw new RangeError(
    `\`example\` is ${index}, but \`${option}\` has ${counted(examples.length, 'example')}, and the first is 0`,
  );
}

function looksLike(one: unknown, other: unknown): boolean {
  const [a, b] = [one, other].map((value) =>
    inspect(value, { depth: null, getters: true, maxArrayLength: null }),
  );
  return a === b;
}
