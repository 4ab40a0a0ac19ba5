import { expect, it } from 'vitest';
import { createMachine, sendTo } from 'xstate';
import { Prng } from '../../../../src/core/util/prng.ts';
import { ActorTypes } from '../../../../src/server/actors/model/actor-types.ts';
import { parseDetails } from '../../../../src/server/actors/model/record.ts';
import { explainUnknown, show } from '../../../../src/server/actors/step/show.ts';
import { STILL } from '../../../../src/server/testing/scenario/world.ts';
import type { ActorRow } from '../../../../src/server/wire/actor-changes.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';
import {
  type After,
  buildMachine,
  type Child,
  type Code,
  closures,
  compile,
  Editor,
  EVENTS,
  HARMLESS,
  handWritten,
} from '../random-code.ts';

/** Edits random machines while their timers, invocations and children run, deploys them, and rolls them back. */

const NAMES = ['t/a', 't/b', 't/c'];

const sender = createMachine({
  id: 'sender',
  types: {} as { events: { type: 'SEND'; to: string; event: { type: string } } },
  on: {
    SEND: {
      actions: sendTo(
        ({ system, event }) => system.get(event.to),
        ({ event }) => event.event,
      ),
    },
  },
});

type Work = After | Child;
/** What a timer or a call stood for, in the code that last stored or started it. */
type Origin = { readonly work: Work; readonly code: Code };

const listWork = ({ states }: Code): readonly Work[] =>
  states.flatMap(({ afters, children }) => [...afters, ...children]);
const findWork = (code: Code, uid: number) => listWork(code).find((one) => one.uid === uid);

/** An `after` or a child that has taken the place of another one looks exactly like an edit of that one. */
function isHeir(old: Origin, work: Work, code: Code): boolean {
  const isReplaced = findWork(code, old.work.uid) === undefined && findWork(old.code, work.uid) === undefined;
  if (!isReplaced || ('form' in work && work.form === 'named')) return false;
  return ('form' in work && work.form === 'spawned') || old.work.target === work.target;
}

/** A spawned child without a name is known by the place of its action, which a renamed state changes. */
function mustGoOn(edit: string, code: Code): boolean {
  const hasNoName = (work: Work) => 'form' in work && work.form === 'spawned' && work.id === undefined;
  return HARMLESS.includes(edit) && !(edit === 'state' && listWork(code).some(hasNoName));
}

class Run {
  readonly seen = { waits: 0, drops: 0, movedTimers: 0, movedCalls: 0, kept: 0 };
  readonly #prng: Prng;
  readonly #editor: Editor;
  readonly #hasClosures: boolean;
  readonly #owner: MemoryOwner;
  readonly #deployed: Code[];
  #code: Code;
  /** By the keys of timers and invocations. */
  readonly #origins = new Map<string, Origin>();
  readonly #calls: { uid: number; key: string; code: Code; end(): void }[] = [];
  /** The latest row of each actor, and the code of its latest step. */
  readonly #stored = new Map<string, { row: ActorRow; code: Code }>();
  /** The receiver of each sent event, by its number. */
  readonly #sent: string[] = [];
  #checked = { changes: 0, calls: 0 };

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.#editor = new Editor(this.#prng);
    this.#hasClosures = seed % 3 === 0;
    this.#code = this.#editor.create();
    this.#deployed = [this.#code];
    this.#owner = new MemoryOwner([this.#build(this.#code), sender]);
  }

  async play(): Promise<void> {
    const [prng, owner] = [this.#prng, this.#owner];
    const move = (name: string) => owner.send(name, { type: `TO_${prng.pick(this.#code.states).uid}` });
    for (const name of NAMES) await move(name);
    for (let round = 0; round < 8; round += 1) {
      this.#checkWork();
      await this.#deploy();
      if (prng.chance(0.3)) await move(prng.pick(NAMES));
      if (prng.chance(0.3)) this.#calls.at(-1 - prng.below(4))?.end();
      const event = { type: prng.pick(EVENTS), number: this.#sent.push(prng.pick(NAMES)) - 1 };
      owner.begin('sender/s', {
        type: 'send',
        event: JSON.stringify({ type: 'SEND', to: this.#sent.at(-1), event }),
      });
      await owner.advance(prng.pick([0, 50, 150]));
      this.#checkEvents();
    }
    this.#checkWork();
  }

  /** Deploys builds of one source. Nothing may wait, stop or change its meaning. */
  async rebuild(): Promise<void> {
    const [prng, owner] = [this.#prng, this.#owner];
    // Only their functions distinguish these children.
    for (const child of this.#code.states.flatMap(({ children }) => children))
      Object.assign(child, { input: null, target: null, id: undefined });
    await owner.restart(this.#build(this.#code), sender);
    for (const [at, name] of NAMES.entries())
      await owner.send(name, { type: `TO_${this.#code.states[at]?.uid}` });
    const listRunning = () =>
      NAMES.flatMap((name) => {
        const { timers = [], children = [] } = parseDetails(owner.rows.get(name)?.[1] as ActorRow);
        return [...timers, ...children].map(({ key, id }) => `${key} ${id}`).sort();
      });
    const running = listRunning();
    for (let round = 0; round < 6; round += 1) {
      await owner.restart(this.#build(this.#code, compile(this.#code, prng)), sender);
      for (const name of NAMES) expect((await owner.send(name, { type: 'PING' })).text).toBeUndefined();
      expect(listRunning()).toEqual(running);
      this.#checkWork();
    }
  }

  #build(code: Code, sources = this.#hasClosures ? closures : handWritten) {
    const call = (uid: number, key: string) =>
      new Promise<void>((end) => this.#calls.push({ uid, key, code, end }));
    return buildMachine(code, sources, call);
  }

  async #deploy(): Promise<void> {
    const [prng, owner, before] = [this.#prng, this.#owner, this.#code];
    const edits = prng.chance(0.3)
      ? []
      : Array.from({ length: prng.pick([1, 1, 2, 5]) }, () => this.#editor.pickEdit());
    const code =
      edits.length === 0
        ? prng.pick(this.#deployed)
        : edits.reduce((last, edit) => this.#editor.edit(last, edit), before);
    const machine = this.#build(code);
    // This is what check-upgrade does with each stored actor.
    const types = new ActorTypes([{ name: 't', machine }]);
    const predictions = [...this.#stored].map(([name, stored]) => ({
      name,
      ...stored,
      shown: show(types, name, stored.row, STILL),
    }));
    const isHarmless = !this.#hasClosures && edits.length === 1 && mustGoOn(edits[0]!, before);
    this.#code = code;
    this.#deployed.push(code);
    await owner.restart(machine, sender);
    for (const { name, row, code: storedBy, shown } of predictions) {
      const { fault, dropped = [] } = shown;
      if (isHarmless && storedBy === before)
        expect({ fault, dropped }, `${name} after the edit "${edits}"`).toEqual({ dropped: [] });
      if (fault === undefined && prng.chance(0.5)) continue;
      const answer = await owner.send(name, { type: 'PING' });
      const now = owner.rows.get(name)?.[1] as ActorRow;
      expect(answer.text).toBe(fault);
      if (fault !== undefined) expect(keysOf(now), `${name} waits`).toEqual(keysOf(row));
      const lost = keysOf(row).filter((key) => !keysOf(now).includes(key));
      // A timer of an actor that has waited may be overdue, and leave the state.
      const isDue = row.dueMs !== null && row.dueMs <= owner.wallMs;
      if (dropped.length === 0 && !isDue) expect(lost, `${name} loses work without notice`).toEqual([]);
      this.seen.waits += fault === undefined ? 0 : 1;
      this.seen.drops += dropped.length;
    }
  }

  /** Each event is applied once or still stored. It is stored only if its receiver waits or does not know it. */
  #checkEvents(): void {
    const { rows, outbox, types } = this.#owner;
    const found: [number: number, receiver: string][] = [];
    for (const name of NAMES)
      for (const number of JSON.parse(rows.get(name)?.[1].view ?? '').context.got) found.push([number, name]);
    for (const message of outbox.values()) {
      const { type, number } = JSON.parse(message.event);
      const { fault } = show(types, message.to, rows.get(message.to)?.[1] as ActorRow, STILL);
      found.push([number, message.to]);
      if (fault !== undefined) continue;
      expect(this.#code.events, `event ${number} is not delivered`).not.toContain(type);
      expect(explainUnknown(types, message, null, STILL)).toContain(type);
      this.seen.kept += 1;
    }
    expect(found.sort(([a], [b]) => a - b)).toEqual([...this.#sent.entries()]);
  }

  /** Checks the timers and calls since the last deploy. */
  #checkWork(): void {
    const code = this.#code;
    const { committed } = this.#owner;
    for (const { name, row, emitted } of committed.slice(this.#checked.changes)) {
      if (!NAMES.includes(name)) continue;
      const before = this.#stored.get(name);
      if (row != null)
        this.#stored.set(name, { row, code: emitted === undefined ? (before?.code ?? code) : code });
      if (row == null || emitted === undefined) continue;
      const [fired] = JSON.parse(emitted) as { uid: number }[];
      const due = before && parseDetails(before.row).timers?.[0];
      if (fired !== undefined) this.#followTimer(due?.key as string, findWork(code, fired.uid)!);
      const { afters = [] } = code.states.find((state) => state.name === JSON.parse(row.view).value) ?? {};
      for (const { key, id } of parseDetails(row).timers ?? [])
        this.#followTimer(key, afters.find(({ delay }) => id?.startsWith(`xstate.after.${delay}.`)) as Work);
    }
    for (const { uid, key, code: by } of this.#calls.slice(this.#checked.calls)) {
      const [old, work] = [this.#origins.get(key), findWork(by, uid)!];
      if (old !== undefined && !isHeir(old, work, by))
        expect(uid, `the logic under the key ${key}`).toBe(old.work.uid);
      this.seen.movedCalls += old !== undefined && old.code !== by ? 1 : 0;
      this.#origins.set(key, { work, code: by });
    }
    this.#checked = { changes: committed.length, calls: this.#calls.length };
  }

  #followTimer(key: string, work: Work): void {
    const old = this.#origins.get(key);
    this.#origins.set(key, { work, code: this.#code });
    if (old === undefined) return;
    expect(work.target, `the target of the timer ${key}`).toBe(old.work.target);
    // Without a target, only the action shows where a timer leads.
    if (work.target === null && !this.#hasClosures && !isHeir(old, work, this.#code))
      expect(work.uid, `the action of the timer ${key}`).toBe(old.work.uid);
    this.seen.movedTimers += (old.work as After).delay === (work as After).delay ? 0 : 1;
  }
}

/** The keys of the running timers and children. */
function keysOf(row: ActorRow): readonly string[] {
  const { timers = [], children = [] } = parseDetails(row);
  return [...timers, ...children.filter(({ hasEnded }) => !hasEnded)].map(({ key }) => key);
}

it('no deploy misassigns a running timer or invocation or loses an event, and check-upgrade predicts each wait and each loss', async () => {
  const totals = { waits: 0, drops: 0, movedTimers: 0, movedCalls: 0, kept: 0 };
  for (let seed = 1; seed <= (SOAK ? 12 * MORE : 5); seed += 1) {
    const run = new Run(seed);
    await run.play().catch((error: Error) => {
      throw Object.assign(error, { message: `seed ${seed}: ${error.message}` });
    });
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += run.seen[name];
  }
  for (const [name, count] of Object.entries(totals)) expect(count, name).toBeGreaterThan(0);
});

it.each(Array.from({ length: 4 * MORE }, (_, at) => at + 1))(
  'a rebuild with other minified names or compiler options changes nothing (seed %i)',
  (seed) => new Run(seed).rebuild(),
);
