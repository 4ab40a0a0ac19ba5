import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type { OutboxMessage } from '../../../machines/durable/changes.ts';
import { type ActorType, type ActorTypes, listMachines, listStates } from '../../actors/actor-types.ts';
import type { Deploy, OwnerHost, Receiver } from '../../actors/ports.ts';
import { splitName } from '../../actors/record.ts';
import { formatName } from '../../actors/step.ts';
import { resolveNodes } from '../../actors/xstate-internals.ts';
import { hash } from '../../util/hash.ts';

/**
 * A compact description of the state machines that a worker runs, published so that workers can compare versions. There
 * is one tuple per actor type. `fingerprint` is a hash of the machine's version and states; these two determine which
 * stored actors the worker can load. `transitions` has one hash for each (state, event) pair that the machine handles.
 */
export type Code = readonly (readonly [type: string, fingerprint: number, transitions: readonly number[]])[];

/**
 * The machine versions in the cluster. `codes` lists the distinct versions that live workers run, and `departed` lists
 * the versions of workers that left in the last ten minutes.
 */
export type Codes = {
  readonly codes: readonly Code[];
  readonly departed: readonly (readonly [code: Code, secondsAgo: number])[];
};

/** Maps each actor type to the hashes of the transitions that other workers define but this worker does not. */
type MissingTransitions = ReadonlyMap<string, ReadonlySet<number>>;

/**
 * A message between actors is delayed if only another worker's version of the machine can handle it. After the last
 * worker with that version leaves, the message is kept for this long in case the worker is only restarting. Then the
 * message is dropped.
 */
const RESTART_SECONDS = 60;

/**
 * Compares this worker's state machine definitions with those of other workers. They differ during a rolling deploy.
 */
export class RollingDeploy implements Deploy {
  readonly code: Code;
  readonly #types: ActorTypes;
  #others: Codes = { codes: [], departed: [] };
  /**
   * The transitions that other workers define but this worker does not. `running` covers live workers, `recent` adds
   * workers that left within `RESTART_SECONDS`, and `all` adds every departed worker that is still known.
   */
  #missing: { readonly [workers in 'running' | 'recent' | 'all']: MissingTransitions };
  /** The actor types for which a warning about delayed messages has already been logged. */
  readonly #reported = new Set<string>();

  constructor(types: ActorTypes) {
    this.#types = types;
    this.code = types.all.map((type) => [type.name, computeFingerprint(type), hashTransitions(type.machine)]);
    this.#missing = this.#compare();
  }

  /**
   * Records which machine versions the other workers run. Returns true if messages that were delayed because of a
   * version mismatch should be retried.
   */
  follow(others: Codes): boolean {
    const before = this.#missing.recent;
    this.#others = others;
    this.#missing = this.#compare();
    const { recent } = this.#missing;
    const hasEnded = [...before].some(([type, some]) => [...some].some((one) => !recent.get(type)?.has(one)));
    if (hasEnded) this.#reported.clear();
    return hasEnded;
  }

  awaitsCode(name: string): boolean {
    const [type] = splitName(name);
    const [, own] = this.code.find(([one]) => one === type) ?? [];
    // If this worker does not know the actor type, assume that another worker knows it and has forwarded the request.
    // That worker may have joined too recently to be listed in `codes`.
    return (
      own === undefined ||
      this.#others.codes.some((code) => code.some(([one, other]) => one === type && other !== own))
    );
  }

  awaitsEvent(type: string, event: string, receiver: Receiver): boolean {
    return this.#isAmong(this.#missing.running, type, event, receiver);
  }

  holdsMessage(
    { from, to }: OutboxMessage,
    event: string,
    receiver: Receiver,
    notify: OwnerHost['notify'],
  ): boolean {
    const [type] = splitName(to);
    if (!this.#isAmong(this.#missing.all, type, event, receiver)) return false;
    const what = `${formatName(to)} does not take ${event} from ${formatName(from)}`;
    if (!this.#isAmong(this.#missing.recent, type, event, receiver)) {
      const text = `${what}, so the event is dropped. The workers that would take it have left`;
      notify({ kind: 'failed actor', actor: to, text });
      return false;
    }
    if (!this.#reported.has(type)) {
      const text = `${what}, and the code of another worker does. Such events, and all behind them, wait until the deploy has ended; the view waiting_events lists them`;
      notify({ kind: 'held event', actor: to, text });
      this.#reported.add(type);
    }
    return true;
  }

  #isAmong(missing: MissingTransitions, type: string, event: string, receiver: Receiver): boolean {
    const [transitions, machine] = [missing.get(type), this.#types.get(type)?.machine];
    if (!transitions?.size || machine === undefined) return false;
    return listScopes(machine, receiver).some((scope) =>
      listDescriptors(event).some((one) => transitions.has(hash(0, `${scope} ${one}`))),
    );
  }

  #compare() {
    return {
      running: this.#findMissing(null),
      recent: this.#findMissing(RESTART_SECONDS),
      all: this.#findMissing(Number.POSITIVE_INFINITY),
    };
  }

  /**
   * Finds the transitions that other workers define but this worker does not.
   * @param seconds also include workers that left within this many seconds; null for live workers only
   */
  #findMissing(seconds: number | null): MissingTransitions {
    const { codes, departed } = this.#others;
    const left = departed.flatMap(([code, ago]) => (seconds !== null && ago < seconds ? code : []));
    const others = [...codes.flat(), ...left];
    return new Map(
      this.code.map(([type, , own]) => {
        const lacking = new Set(others.flatMap(([one, , transitions]) => (one === type ? transitions : [])));
        for (const one of own) lacking.delete(one);
        return [type, lacking];
      }),
    );
  }
}

function computeFingerprint({ version, machine }: ActorType): number {
  return hash(0, JSON.stringify([version, ...listStates(machine.root).map(({ path }) => path)]));
}

function hashTransitions(root: AnyStateMachine): readonly number[] {
  const texts = listMachines(root).flatMap((machine) =>
    listStates(machine.root).flatMap((node) =>
      (node.ownEvents as string[])
        .filter((event) => !event.startsWith('xstate.'))
        .flatMap((event) =>
          (machine === root ? ['machine', formatState(node)] : ['child', formatChildState(node)]).map(
            (scope) => `${scope} ${event}`,
          ),
        ),
    ),
  );
  return [...new Set(texts.map((text) => hash(0, text)))];
}

const formatState = ({ path }: AnyStateNode) => JSON.stringify(path);
const formatChildState = ({ machine, path }: AnyStateNode) => JSON.stringify([machine.id, path]);

function listScopes(machine: AnyStateMachine, receiver: Receiver): readonly string[] {
  if (receiver === 'machine') return [receiver];
  if ('childStates' in receiver) return ['child', ...receiver.childStates.map(formatChildState)];
  return ['machine', ...(resolveNodes(machine, receiver.value) ?? []).map(formatState)];
}

/**
 * Lists the XState event descriptors that match an event type. For `a.b`, these are `a.b`, `*`, `a.*` and `a.b.*`.
 * Wildcards are generated for the first 16 segments only.
 */
function listDescriptors(event: string): readonly string[] {
  const parts = event.split('.', 16);
  return [event, '*', ...parts.map((_, last) => `${parts.slice(0, last + 1).join('.')}.*`)];
}
