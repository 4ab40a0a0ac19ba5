import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject, AnyMachineSnapshot, AnyStateMachine, EventFromLogic } from 'xstate';
import { withoutConsole } from '../../core/platform/virtual-globals.ts';
import { asObject } from '../../core/util/containers.ts';
import { childEventType, decodeEvent, endedChildOf } from '../../core/xstate/events.ts';
import { type Child, listChildren } from '../paths/children.ts';
import { withFixedReadings } from '../paths/clock.ts';
import { createFailure, findExamples, isPromise, listAbandoned } from '../paths/events.ts';
import type { SearchModel } from '../paths/model.ts';
import { listOwn, pendingOf } from '../paths/pending.ts';
import { toRestartInput } from '../paths/protocol-model.ts';
import { isOpen, listSendable } from '../paths/runner.ts';
import { type AnyOutcome, type Call, CallLog, concatOutcomes, stayIn, toOutcome } from '../paths/steps.ts';
import { ImpossibleStep, type Stepper, TimedVisit } from '../paths/timed-visit.ts';
import type { Visit } from '../paths/visit.ts';

/** The call that a step ends. */
export type Ending = {
  /** The name of the actor in `setup`, or else its id. */
  readonly actor: string;
  /** The index among the calls of this actor, from 0. Default: the oldest running call, or else the latest abandoned one. */
  readonly call?: number;
};

/** What a test does in a step. The steps of a real path of `pathsOf` have this shape, too. */
export type ModelStep<M extends AnyStateMachine = AnyStateMachine> = {
  /** A whole number from 1 that gives the step other random numbers than the usual ones. A restart ignores it. */
  readonly seed?: number;
} & (
  | { readonly kind: 'event'; readonly event: EventFromLogic<M> }
  /** Advances the clock, and fires all timers that are due by then. */
  | { readonly kind: 'wait'; readonly waitMs: number }
  /** Crashes the node of a protocol, and starts it again with its durable fields. */
  | { readonly kind: 'restart' }
  /** Without `output`, the call returns the first example in `outputs`. */
  | ({ readonly kind: 'result'; readonly output?: unknown } & Ending)
  /** Without `error`, the call fails with the first example in `errors`, or else with an `Error`. */
  | ({ readonly kind: 'failure'; readonly error?: unknown } & Ending)
);

/** A call of an actor that has not ended. A late one is a promise that the machine has abandoned. */
export type OpenCall = Call & { readonly child: Child };

/** A call that a step has started. */
export type StartedCall = AnyOutcome['started'][number] & {
  readonly isPromise: boolean;
  readonly isRpc: boolean;
};

export type Subject = { readonly model: SearchModel; readonly runner: Stepper };

/** The steps of a test so far, and what the machine has done in the last one. Immutable, so a planner can go back. */
export class TestPath {
  readonly subject: Subject;
  /** Null for the start. */
  readonly previous: TestPath | null;
  readonly step: ModelStep | null;
  /** The call that the step has ended. */
  readonly ended: OpenCall | undefined;
  readonly length: number;
  /** The steps of the machine within this one: one for an event, and one for each timer. */
  readonly visits: Visit[] = [];
  readonly started: StartedCall[] = [];
  /** In the order of their starts. */
  calls: readonly OpenCall[];
  timed!: TimedVisit;
  outcome!: AnyOutcome;
  readonly #log: CallLog;

  private constructor(subject: Subject, previous: TestPath | null, step: ModelStep | null, ended?: OpenCall) {
    this.subject = subject;
    this.previous = previous;
    this.step = step;
    this.ended = ended;
    this.length = previous === null ? 0 : previous.length + 1;
    this.calls = previous?.calls.filter((call) => call !== ended) ?? [];
    this.#log = previous === null ? new CallLog() : previous.#log.copy();
    if (previous !== null) [this.timed, this.outcome] = [previous.timed, stayIn(previous.state, this.#log)];
  }

  /** @param input an index of the model's inputs @throws ImpossibleStep */
  static start(subject: Subject, input: number): TestPath {
    const path = new TestPath(subject, null, null);
    path.#record(TimedVisit.start(subject.model, subject.runner, input));
    return path.#wait(0);
  }

  get state(): AnyMachineSnapshot {
    return this.timed.visit.state;
  }

  /** The index of the input. */
  get input(): number {
    return this.timed.visit.input;
  }

  /** The start, and the path after each step. */
  list(): TestPath[] {
    const paths: TestPath[] = [];
    for (let path: TestPath | null = this; path !== null; path = path.previous) paths.push(path);
    return paths.reverse();
  }

  /** Whether the model lets a test send this event now. */
  allows(event: AnyEventObject): boolean {
    const { model } = this.subject;
    if (isOpen(model)) return model.canSend?.(this.state, event) ?? true;
    return listSendable(model, this.state, 'any').some((one) => isDeepStrictEqual(one, event));
  }

  /** @throws ImpossibleStep */
  take(step: ModelStep): TestPath {
    if (step.kind === 'wait') return new TestPath(this.subject, this, step).#wait(step.waitMs);
    if (step.kind === 'event') return new TestPath(this.subject, this, step).#send(step.event);
    if (step.kind === 'restart') return new TestPath(this.subject, this, step).#restart();
    const ended = this.findCall(step);
    const { actor, call, child, isLate } = ended;
    const { outputs, errors } = this.subject.model;
    const data =
      step.kind === 'result'
        ? { output: 'output' in step ? step.output : findExamples(outputs, child)?.[0] }
        : {
            error: 'error' in step ? step.error : (findExamples(errors, child)?.[0] ?? createFailure(actor)),
          };
    const next = new TestPath(this.subject, this, { ...step, actor, call, ...data }, ended);
    const type = childEventType(step.kind === 'result' ? 'done' : 'error', child.id);
    return isLate ? next : next.#send({ type, ...data, actorId: child.id });
  }

  /** The call that a step would end. @throws ImpossibleStep */
  findCall({ actor, call }: Ending): OpenCall {
    const open = this.calls.filter((one) => one.actor === actor && one.call === (call ?? one.call));
    const found = open.find(({ isLate }) => !isLate) ?? open.at(-1);
    if (found !== undefined) return found;
    const others = this.calls.map((one) => `call ${one.call} of "${one.actor}"`).join(', ') || 'none';
    throw new ImpossibleStep(
      `the machine has no open call ${call === undefined ? '' : `${call} `}of "${actor}"; it has ${others}`,
    );
  }

  #restart(): TestPath {
    const { inputs, durable } = this.subject.model;
    if (durable === undefined) throw new ImpossibleStep('only the node of a protocol can restart');
    this.calls = [];
    this.#record(this.timed.restart(toRestartInput(inputs?.[this.input], durable, this.state.context)));
    return this.#wait(0);
  }

  #send(event: AnyEventObject): TestPath {
    this.#record(this.timed.send(event, [], this.step?.seed));
    return this.#wait(0);
  }

  #wait(waitMs: number): TestPath {
    const endMs = this.timed.nowMs + waitMs;
    for (const timed of this.timed.fireUntil(endMs, this.step?.seed)) this.#record(timed);
    this.timed = this.timed.at(endMs);
    return this;
  }

  #record(timed: TimedVisit): void {
    const { visit } = timed;
    const { state, via } = visit;
    if (state.status === 'error') throw new ImpossibleStep('the machine has no onError for this failure');
    const outcome = toOutcome(visit, this.#log, this.subject.model.listEmitted ?? listOwn);
    this.outcome = via === null ? outcome : concatOutcomes(this.outcome, outcome);
    this.timed = timed;
    this.visits.push(visit);
    const running = state.status === 'active' ? listChildren(state).filter(({ isEnded }) => !isEnded) : [];
    const abandoned = via === null ? [] : listAbandoned(via.from.state, via.event, state);
    const calls = this.calls.flatMap((call) => {
      const { id } = call.child;
      if (call.isLate) return [call];
      if (abandoned.some((one) => one.id === id))
        return isPromise(call.child, via!.from.state) ? [{ ...call, isLate: true }] : [];
      return running.some((one) => one.id === id) && endedChildOf(via!.event.type) !== id ? [call] : [];
    });
    const { children } = pendingOf(state).last;
    for (const [index, { id }] of children.entries()) {
      const started = outcome.started[index]!;
      const child = running.find((one) => one.id === id);
      const isRpc = asObject(child?.logic).id === 'rpc';
      this.started.push({ ...started, isRpc, isPromise: child !== undefined && isPromise(child, state) });
      // An event that the machine sends to itself can restart an invocation within the step. Only the newest one runs.
      if (child && index === children.findLastIndex((one) => one.id === id && !one.isReplaced))
        calls.push({ actor: started.actor, call: started.call, child, isLate: false });
    }
    this.calls = calls;
  }
}

/** The step with which a test causes an event of the search. The ids of spawned actors may differ between paths. */
export function toStep(path: TestPath, { from, event }: NonNullable<Visit['via']>): ModelStep {
  const id = endedChildOf(event.type);
  if (id === undefined) {
    if (!path.allows(event)) throw new ImpossibleStep('the test cannot send this event here');
    return { kind: 'event', event };
  }
  const actor = listChildren(from.state).find((child) => child.id === id)?.name ?? id;
  const running = path.calls.filter((one) => !one.isLate && one.actor === actor);
  const { call } = running.find(({ child }) => child.id === id) ?? running[0] ?? { call: -1 };
  return decodeEvent(event.type).kind === 'done'
    ? { kind: 'result', actor, call, output: event.output }
    : { kind: 'failure', actor, call, error: event.error };
}

/** Calls a function that steps the machine. Its log lines would only repeat those of the search. */
export function inModel<T>(run: () => T): T {
  return withFixedReadings(() => withoutConsole(run));
}
