import { ActorList, type ListedActor } from '../../client/actor-list.ts';
import type { ClientConnection } from '../../client/connection.ts';
import { pagesOf } from '../../client/reads.ts';
import { wallMs } from '../../core/platform/index.ts';
import { counted, formatNumber } from '../../core/util/index.ts';
import { ProgressLine } from '../../tools/cli/index.ts';
import type { Sandbox } from '../actors/executor/ports.ts';
import { openSandbox } from '../actors/executor/sandbox.ts';
import { ActorTypes } from '../actors/model/actor-types.ts';
import { nameOf, splitName } from '../actors/model/record.ts';
import type { UserCodeFault } from '../actors/step/cause.ts';
import { explainUnknown, type Shown, show } from '../actors/step/show.ts';
import { createIdleContext } from '../actors/step/step-context.ts';
import { loadMachines } from '../executor/load-machines.ts';
import type { OutboxMessage } from '../wire/actor-changes.ts';
import { decodeRow, type EncodedRow } from '../wire/actor-encoding.ts';
import { actors, progressText } from './actor-texts.ts';

/** `actorum actors check-upgrade`: loads the stored actors of a cluster under other code, in this process. */

type ListedRow = ListedActor & { readonly stored: EncodedRow };

/** The actors of a type and a version with the same finding. */
type Group = {
  readonly type: string;
  readonly version: string | null;
  /** That of the first of them. The others may differ in ids and numbers. */
  readonly reason: string;
  count: number;
  /** The first of them. */
  readonly ids: string[];
};

export type UpgradeReport = {
  readonly isCompatible: boolean;
  readonly checked: number;
  readonly incompatible: number;
  /** The largest group first. */
  readonly groups: readonly Group[];
  /** The timers and invocations that the code would stop. They do not make their actors incompatible. */
  readonly dropped: readonly Group[];
  /** The waiting and delayed events that the code does not know. `count` counts events, and `ids` are receivers. */
  readonly unknownEvents: readonly Group[];
  /** The types that the cluster runs and the code lacks, with the number of their actors. */
  readonly missingTypes: readonly { readonly type: string; readonly count: number }[];
  /** The check has ended early, because a migration has not returned, or too many have passed the deadline. */
  readonly isCutOff: boolean;
};

/** Further reasons share one group for each type and version. */
const MAX_GROUPS = 30;
/** A slow migration would take days for a million actors. */
const MAX_OVERDUE = 20;

/** @throws UsageError where a node would refuse to start with these modules */
export async function loadTypes(files: readonly string[]): Promise<ActorTypes> {
  return new ActorTypes(await loadMachines(files));
}

/**
 * Reads all actors page by page. No invocation starts, because only an owner starts them.
 * @param running the types of the cluster
 * @param options `ids`: the most ids of a group
 */
export async function checkActors(
  connection: ClientConnection,
  running: readonly string[],
  types: ActorTypes,
  options: { readonly ids: number; readonly stepTimeoutMs: number },
): Promise<UpgradeReport> {
  const counts: { type: string; count: number }[] = [];
  for (const type of running)
    counts.push({ type, count: (await new ActorList(connection, type, {}).count()).count });
  const missingTypes = counts.filter(({ type }) => types.get(type) === undefined);
  const kept = counts.filter((one) => !missingTypes.includes(one));
  const progress = new ProgressLine();
  const warn = (actor: string | null, text: string) =>
    void process.stderr.write(`${actor ?? 'the code'}: ${text}\n`);
  const sandbox = openSandbox({ stepTimeoutMs: options.stepTimeoutMs, warn, ownsProcess: false });
  const check = new Check(types, sandbox, options.ids);
  // With a limit, the client asks for the longest pages.
  const all = { limit: Number.MAX_SAFE_INTEGER };
  try {
    const outbox = { type: 'outbox', key: '', path: '/outbox' };
    for await (const { items } of pagesOf<OutboxMessage>(connection, outbox, {}, all))
      check.takeMessages(items);
    for (const { type } of kept) {
      const request = { type: 'actors', key: type, path: `/actors/${encodeURIComponent(type)}` };
      for await (const { items } of pagesOf<ListedRow>(connection, request, { stored: 'true' }, all)) {
        check.take(type, items);
        progress.show(() => `checked ${progressText(check.checked, sumOf(kept))}`);
        if (check.isCutOff) break;
      }
    }
  } finally {
    sandbox.close();
    progress.end();
  }
  const [groups, dropped, unknownEvents] = [check.incompatible.all, check.dropped.all, check.unknown.all];
  const incompatible = sumOf(groups) + sumOf(missingTypes);
  const checked = check.checked + sumOf(missingTypes);
  const isCompatible = incompatible === 0 && !check.wouldAddDeadLetters;
  return {
    isCompatible,
    checked,
    incompatible,
    groups,
    dropped,
    unknownEvents,
    missingTypes,
    isCutOff: check.isCutOff,
  };
}

const sumOf = (all: readonly { readonly count: number }[]) => all.reduce((sum, { count }) => sum + count, 0);

class Check {
  readonly incompatible: Groups;
  readonly dropped: Groups;
  readonly unknown: Groups;
  checked = 0;
  wouldAddDeadLetters = false;
  readonly #types: ActorTypes;
  readonly #sandbox: Sandbox;
  readonly #context = createIdleContext(wallMs());
  /** The messages for children, by their receivers. Only the stored receiver tells which machine a child has. */
  readonly #forChildren = new Map<string, OutboxMessage[]>();
  #overdue = 0;

  constructor(types: ActorTypes, sandbox: Sandbox, ids: number) {
    this.#types = types;
    this.#sandbox = sandbox;
    this.incompatible = new Groups(ids);
    this.dropped = new Groups(ids);
    this.unknown = new Groups(ids);
  }

  get isCutOff(): boolean {
    return this.#overdue >= MAX_OVERDUE;
  }

  /** Call this before `take`. */
  takeMessages(page: readonly OutboxMessage[]): void {
    for (const message of page) {
      if (message.child === undefined) this.#checkMessage(message, null);
      else this.#forChildren.getOrInsert(message.to, []).push(message);
    }
  }

  take(type: string, page: readonly ListedRow[]): void {
    const sandbox = this.#sandbox;
    const context = this.#context;
    const problems: Pick<Shown, 'fault' | 'dropped' | 'unknown'>[] = [];
    const addOverdue = ({ reason }: UserCodeFault) => {
      problems.push({ fault: `its migration is too slow: ${reason}` });
      this.#overdue += 1;
    };
    const interruption = sandbox.limit(() => {
      for (const { id, stored } of page) {
        if (this.isCutOff) return;
        const actor = nameOf(type, id);
        const shown = sandbox.as({ actor, id: 0 }, () =>
          show(this.#types, actor, decodeRow(stored), context),
        );
        const overrun = sandbox.findOverrun?.();
        if (overrun) addOverdue(overrun);
        else problems.push(shown);
      }
    });
    if (interruption !== null) {
      addOverdue(interruption);
      // No later result of this process could be trusted.
      this.#overdue = MAX_OVERDUE;
    }
    this.checked += problems.length;
    for (const [index, { fault, dropped = [], unknown = [] }] of problems.entries()) {
      const actor = page[index]!;
      if (fault !== undefined) this.incompatible.add(type, actor, fault);
      for (const one of dropped) this.dropped.add(type, actor, `its ${one} would be dropped`);
      for (const one of unknown)
        this.unknown.add(type, actor, `the code does not know the delayed event ${one}`);
      const messages = fault === undefined ? this.#forChildren.get(nameOf(type, actor.id)) : [];
      for (const message of messages ?? []) this.#checkMessage(message, actor.stored);
    }
  }

  #checkMessage(message: OutboxMessage, receiver: EncodedRow | null): void {
    const explain = () =>
      explainUnknown(this.#types, message, receiver && decodeRow(receiver), this.#context);
    const reason = this.#sandbox.as({ actor: message.to, id: 0 }, explain);
    if (reason === undefined) return;
    // This deploy did not cause an existing dead letter, so that must not block it.
    this.wouldAddDeadLetters ||= !message.isDeadLetter;
    const [type, id] = splitName(message.to);
    this.unknown.add(
      type,
      { id, version: null },
      message.isDeadLetter ? `${reason} (already a dead letter)` : reason,
    );
  }
}

/** Collects actors by their findings. */
class Groups {
  readonly #groups = new Map<string, Group>();
  readonly #ids: number;

  /** @param ids the most ids of a group */
  constructor(ids: number) {
    this.#ids = ids;
  }

  /** The largest group first. */
  get all(): readonly Group[] {
    return [...this.#groups.values()].sort((a, b) => b.count - a.count);
  }

  add(type: string, { id, version }: Pick<ListedRow, 'id' | 'version'>, problem: string): void {
    let reason = problem.replace(`${type} ${id} cannot be read by this code: `, '').slice(0, 1000);
    const keyOf = (text: string) => JSON.stringify([type, version, text]);
    // A number within a word belongs to a name, such as that of the state `step2` or the invocation `0.order.paying`.
    const pattern = reason
      .split(/([\s"'(),:;]+)/)
      .map((word) => (word === id || /^-?\d(?!\d*\.\D)/.test(word) ? '#' : word));
    let key = keyOf(pattern.join(''));
    if (!this.#groups.has(key) && this.#groups.size >= MAX_GROUPS)
      [key, reason] = [keyOf(''), `other reasons, such as: ${reason}`];
    const group = this.#groups.getOrInsertComputed(key, () => ({ type, version, reason, count: 0, ids: [] }));
    group.count += 1;
    if (group.ids.length < this.#ids && !group.ids.includes(id)) group.ids.push(id);
  }
}

/** @param code what the text calls the modules */
export function upgradeText(
  code: string,
  { checked, incompatible, groups, dropped, unknownEvents, missingTypes, isCutOff }: UpgradeReport,
): string {
  const lines = [...groups, ...dropped].flatMap(({ type, version, reason, count, ids }) => [
    `${type}${version === null ? '' : `, version ${version}`}, ${actors(count)}: ${reason}`,
    `  ${ids.join(', ')}${count > ids.length ? ` and ${formatNumber(count - ids.length)} more` : ''}`,
  ]);
  for (const { type, reason, count, ids } of unknownEvents)
    lines.push(`${type}, ${counted(count, 'pending event')}: ${reason}`, `  ${ids.join(', ')}`);
  for (const { type, count } of missingTypes)
    lines.push(`${type}, ${actors(count)}: the cluster runs this type, but ${code} does not export it`);
  if (isCutOff) lines.push('The check stopped early because migrations exceeded the step timeout.');
  const verdict =
    incompatible === 0
      ? `${code} is compatible with all stored actors: ${formatNumber(checked)} checked.`
      : `${formatNumber(incompatible)} of ${actors(checked)} would be incompatible with ${code}.`;
  const loss =
    dropped.length === 0
      ? ''
      : ` It would drop ${counted(sumOf(dropped), 'timer or invocation', 'timers or invocations')}.`;
  const kept =
    unknownEvents.length === 0 ? '' : ` It would leave ${counted(sumOf(unknownEvents), 'dead letter')}.`;
  return [...lines, `${verdict}${loss}${kept} Nothing was changed.`].join('\n');
}
