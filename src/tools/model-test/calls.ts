import { isObject } from '../../core/util/containers.ts';
import { counted } from '../../core/util/format.ts';
import type { AnyModel } from '../paths/model.ts';
import { copyData } from './copy.ts';
import { describeDifference, findDifference, show } from './difference.ts';
import { pairUp } from './pairing.ts';
import type { StartedCall, TestPath } from './test-path.ts';

/** The input of a request without a body, which equals any input. */
export const ANY_INPUT = Symbol('any input');

/** The ids of `rpc` actors come from the names of states, which may differ, so their inputs alone tell them apart. */
export const RPC = 'rpc';

type Call = PromiseWithResolvers<unknown> & {
  readonly actor: string;
  readonly input: unknown;
  /** A child machine may be a detail of the implementation, so the machine need not have it. */
  readonly isOptional: boolean;
};

/** The calls that an implementation makes to its stubs on one path, and the calls of the machine that they stand for. */
export class Calls {
  /** The errors with which the path has ended calls. */
  readonly #errors = new Set<unknown>();
  readonly #used = new Set<string>();
  #unmatched: Call[] = [];
  /** By the actor and the number of the machine's call. */
  readonly #open = new Map<string, Call>();
  readonly #outputs: NonNullable<AnyModel['outputs']>;

  constructor(outputs: AnyModel['outputs'] = {}) {
    this.#outputs = outputs;
  }

  get isAnyOpen(): boolean {
    return this.#unmatched.length + this.#open.size > 0;
  }

  /** How many calls the current step has started. */
  get newCount(): number {
    return this.#unmatched.length;
  }

  /** Whether an error is the failure of a call, or has one among its causes. */
  isPassedOn(error: unknown): boolean {
    const chain = new Set([error]);
    for (const one of chain) if (isObject(one) && 'cause' in one) chain.add(one.cause);
    return !chain.isDisjointFrom(this.#errors);
  }

  /** Notes that the implementation has a stub for an actor, so that its calls count even if it is no promise. */
  use(actor: string): void {
    this.#used.add(actor);
  }

  start(actor: string, input: unknown, isOptional = false): Promise<unknown> {
    const call = { ...Promise.withResolvers(), actor, input: copyData(input), isOptional };
    this.#unmatched.push(call);
    return call.promise;
  }

  /** Ends the call of a step. @returns a difference, or null */
  end({ step, ended }: TestPath): string | null {
    const key = `${ended!.call} ${ended!.actor}`;
    const call = this.#open.get(key);
    if (call === undefined)
      return `The step ends "${ended!.actor}", but the implementation has not called its stub. If that actor is not part of the test, give it empty lists in \`outputs\` and \`errors\`.`;
    this.#open.delete(key);
    if (step!.kind === 'result') call.resolve(copyData(step!.output));
    if (step!.kind !== 'failure') return null;
    const error = copyData(step!.error);
    this.#errors.add(error);
    call.reject(error);
    return null;
  }

  /** Resolves the calls that the path has left open, each with its first example. An actor may have none on purpose. */
  endAll(): void {
    for (const { actor, resolve } of [...this.#open.values(), ...this.#unmatched.splice(0)]) {
      const examples = Object.hasOwn(this.#outputs, actor) ? this.#outputs[actor]! : [undefined];
      if (examples.length > 0) resolve(copyData(examples[0]));
    }
    this.#open.clear();
  }

  /** Pairs the new calls with those that the machine has started in a step, in any order. @returns a difference, or null */
  match(started: readonly StartedCall[]): string | null {
    const nameOf = ({ actor, isRpc }: StartedCall) => (isRpc ? RPC : actor);
    const fits = (wanted: StartedCall, { actor, input }: Call) =>
      actor === nameOf(wanted) &&
      (wanted.input === undefined ||
        input === ANY_INPUT ||
        findDifference(`the input of "${actor}"`, wanted.input, input) === null);
    const calls = this.#unmatched;
    const partners = pairUp(started, calls, fits);
    for (const [index, { call, actor }] of started.entries())
      if (partners[index]! >= 0) this.#open.set(`${call} ${actor}`, calls[partners[index]!]!);
    // A failing path keeps the others, so that `endAll` finds them.
    this.#unmatched = calls.filter(({ isOptional }, index) => !isOptional && !partners.includes(index));
    const missing = started.filter(
      ({ actor, isPromise, isRpc }, index) =>
        partners[index]! < 0 && (isPromise || isRpc || this.#used.has(actor)),
    );
    const extra = this.#unmatched;
    const [wanted] = missing;
    if (wanted === undefined && extra.length === 0) return null;
    const name = wanted ? nameOf(wanted) : extra[0]!.actor;
    const rival = extra.find(({ actor }) => actor === name);
    if (wanted && rival) return describeDifference(`the input of "${name}"`, wanted.input, rival.input);
    const input = wanted ? wanted.input : rival!.input;
    const call = `"${name}"${input === undefined || input === ANY_INPUT ? '' : ` with ${show(input)}`}`;
    const matched = started.filter((one) => nameOf(one) === name && !missing.includes(one)).length;
    const besides = matched === 0 ? '' : `, besides ${counted(matched, 'call')} that both make`;
    return wanted
      ? `The machine calls ${call}, and the implementation does not${besides}.`
      : `The implementation calls ${call}, and the machine does not${besides}.`;
  }
}
