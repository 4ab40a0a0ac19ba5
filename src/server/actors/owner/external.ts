import { fromJson } from '../../../../machines/util/index.ts';
import { findJsonFault } from '../../../core/wire/index.ts';
import type { OutboxMessage } from '../../wire/actor-changes.ts';
import type { CallResult } from '../executor/protocol.ts';
import { isClientEvent, type ValidateCall, type Validation } from '../executor/validation.ts';
import { findRouteProblem, knowsEvent } from '../model/actor-types.ts';
import { splitName } from '../model/record.ts';
import type { Issue } from '../model/schemas.ts';
import type { Checked } from '../step/cause.ts';
import type { OwnerDependencies } from './ports.ts';

type ValidMessage = Extract<Checked, { kind: 'valid' }>;

/** The time limit for an asynchronous schema. After it, the event is rejected, so that later events are not blocked. */
const SCHEMA_TIMEOUT_MS = 30_000;
/** The delay before validation is retried, if the executor was unavailable. */
const RETRY_MS = 200;
const MAX_PROBLEM_LENGTH = 2000;

/**
 * Validates external events, which applications send with the SQL function `actorum.send`, before they are delivered.
 * This cannot happen inside the step, because a schema may be asynchronous.
 */
export class ExternalValidator {
  readonly #deps: OwnerDependencies;
  readonly #results = new WeakMap<OutboxMessage, Checked>();
  /**
   * The messages in whose schema an executor has died once. If it dies again, the message is rejected, because its
   * validation would otherwise crash executors forever.
   */
  readonly #suspects = new WeakSet<OutboxMessage>();
  /** The names of the timeout timers of the pending validation calls. */
  readonly #pendingTimers = new Set<string>();

  constructor(deps: OwnerDependencies) {
    this.#deps = deps;
  }

  /** Returns a message's validation result from `checkAll`, or undefined if the message is not external. */
  get(message: OutboxMessage): Checked | undefined {
    return this.#results.get(message);
  }

  /** Validates the external events among these messages, one after another. `done` may be called synchronously. */
  checkAll(messages: readonly OutboxMessage[], done: () => void): void {
    for (const message of messages) {
      if (!message.isExternal || this.#results.has(message)) continue;
      const checked = this.#checkWithoutSchema(message);
      if (checked === null) return this.#runSchemas(message, () => this.checkAll(messages, done));
      this.#results.set(message, checked);
    }
    done();
  }

  stop(): void {
    for (const name of this.#pendingTimers) this.#deps.timers.clear(name);
    this.#pendingTimers.clear();
  }

  /** Runs the checks that need no user code. Returns null if the machine's schemas still have to run. */
  #checkWithoutSchema({ to, event: text, input }: OutboxMessage): Checked | null {
    const type = this.#deps.types.get(splitName(to)[0]);
    const event: unknown = fromJson(text);
    if (!isClientEvent(event))
      return createInvalid('an event must be an object with a type, which does not begin with "xstate."');
    const fault =
      findJsonFault(text, event, 'the event') ??
      (input === undefined ? null : findJsonFault(input, fromJson(input), 'the input'));
    if (fault !== null) return createInvalid(fault);
    // Accept the event if the actor type is unknown. The step that delivers it reports that error.
    if (type === undefined) return { kind: 'valid', event: text, input };
    const problem = findRouteProblem(type, event.type);
    if (problem !== null) return createInvalid(problem);
    if (type.schemas !== null) return null;
    if (knowsEvent(type.machine, event.type)) return { kind: 'valid', event: text, input };
    return createInvalid(`the machine ${type.machine.id} does not know ${event.type}`);
  }

  /**
   * Validates a message in the executor. Calls `next` when the result is recorded, or when it is time to retry.
   * @param withEvent the result for its event, if the input is validated now
   */
  #runSchemas(message: OutboxMessage, next: () => void, withEvent?: ValidMessage): void {
    const { executor, timers } = this.#deps;
    const [type, id] = splitName(message.to);
    const name = `schema ${executor.createId()}`;
    const finish = (checked?: Checked) => {
      this.#pendingTimers.delete(name);
      timers.clear(name);
      if (checked?.kind === 'valid' && message.input !== undefined && withEvent === undefined)
        return this.#runSchemas(message, next, checked);
      if (checked !== undefined) this.#results.set(message, checked);
      next();
    };
    this.#pendingTimers.add(name);
    timers.set(name, SCHEMA_TIMEOUT_MS, () =>
      finish(createInvalid(`its schema takes more than ${SCHEMA_TIMEOUT_MS} ms`)),
    );
    const field = withEvent === undefined ? 'event' : 'input';
    const call: ValidateCall = { type, id, field, sent: { text: message[field]!, format: 'encoded' } };
    executor.call<Validation>('validate', call, (returned) => {
      if (!this.#pendingTimers.has(name)) return;
      const isLost = returned.failure !== undefined && returned.isLost;
      if (!isLost || (returned.isSuspect && this.#suspects.has(message)))
        return finish(toChecked(returned, message, withEvent));
      if (returned.isSuspect) this.#suspects.add(message);
      timers.set(name, RETRY_MS, () => finish());
    });
  }
}

function toChecked(
  returned: CallResult<Validation>,
  message: OutboxMessage,
  withEvent?: ValidMessage,
): Checked {
  if (returned.failure !== undefined) return createInvalid(`its schema fails: ${returned.failure}`);
  if ('issues' in returned.value)
    return createInvalid(formatIssues(withEvent ? 'input' : 'event', returned.value.issues));
  const { text, implicitIssues } = returned.value;
  if (withEvent !== undefined) return { kind: 'valid', event: withEvent.event, input: text ?? message.input };
  const creationProblem = implicitIssues && formatIssues('input', implicitIssues);
  return { kind: 'valid', event: text ?? message.event, creationProblem };
}

function createInvalid(reason: string): Checked {
  return { kind: 'invalid', reason: reason.slice(0, MAX_PROBLEM_LENGTH) };
}

function formatIssues(field: string, issues: readonly Issue[]): string {
  const texts = issues.map(({ path, message }) => `${[field, ...path].join('.')}: ${message}`);
  return texts.join('; ').slice(0, MAX_PROBLEM_LENGTH);
}
