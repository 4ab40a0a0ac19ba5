import { config, filter, of, Subject } from 'rxjs';
import { describe, expect, it } from 'vitest';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { ChartActor, connect, createInbox, emit, listen } from '../../../src/core/runtime/chart-actor.ts';
import { createStepper } from '../../../src/core/runtime/step.ts';

describe('Listening to an actor', () => {
  it('passes on every value, in order', () => {
    const source = new Subject<number>();
    const heard: number[] = [];
    listen(source, (value) => heard.push(value));
    for (const value of [3, 1, 2]) emit(source, value);
    expect(heard).toEqual([3, 1, 2]);
  });

  it('an error in the listener reaches the actor that caused it, also through operators and other subjects', () => {
    const [first, second] = [new Subject<number>(), new Subject<string>()];
    const isOdd = (value: number) => value % 2 === 1;
    const heard: string[] = [];
    listen(first.pipe(filter(isOdd)), (value) => {
      emit(second, `${value}`);
      heard.push('the error was lost');
    });
    listen(second, (text) => {
      throw new Error(`broken by ${text}`);
    });
    emit(first, 2);
    expect(() => emit(first, 1)).toThrow('broken by 1');
    expect(() => emit(first, 3)).toThrow('broken by 3');
    emit(first, 4);
    expect(heard).toEqual([]);
  });

  it('an error that no actor caused is reported only by RxJS', async () => {
    const reported = new Promise((resolve) => {
      config.onUnhandledError = resolve;
    });
    listen(of(1), () => {
      throw new Error('not of an actor');
    });
    emit(new Subject(), 1);
    expect(await reported).toMatchObject({ message: 'not of an actor' });
    config.onUnhandledError = null;
  });

  it('after an error, the actor emits no other effects of that step, and ignores later events', () => {
    const actor = new ChartActor('raft', createStepper(raftMachine));
    const heard: string[] = [];
    let isBroken = false;
    listen(actor.outlet, ({ type }) => {
      heard.push(type);
      if (isBroken) throw new Error('the disk is gone');
    });
    actor.start({ id: 'a', voters: ['a', 'b', 'c'], seed: 1 });
    heard.length = 0;
    isBroken = true;
    expect(() => emit(actor.inbox, { type: 'election.timeout' })).toThrow('the disk is gone');
    expect(heard).toHaveLength(1);
    isBroken = false;
    emit(actor.inbox, { type: 'election.timeout' });
    expect(heard).toHaveLength(1);
  });

  it('an event that the chart does not declare causes an error', () => {
    const actor = new ChartActor('raft', createStepper(raftMachine));
    actor.start({ id: 'a', voters: ['a', 'b', 'c'], seed: 1 });
    const event = { type: 'election.tiemout' } as unknown as { type: 'election.timeout' };
    expect(() => emit(actor.inbox, event)).toThrow('declares no event "election.tiemout"');
  });
});

describe('Connecting an outlet to inboxes', () => {
  type Effect = { readonly type: 'ask' } | { readonly type: 'answer' };

  it('delivers in the order of a route, and completes a nested delivery first', () => {
    const outlet = new Subject<Effect>();
    const heard: string[] = [];
    const named = (name: string) => createInbox<Effect>(({ type }) => heard.push(`${name} ${type}`));
    const answering = createInbox(() => emit(outlet, { type: 'answer' }));
    connect(outlet, { ask: [named('a'), answering, named('b')], answer: named('c') });
    emit(outlet, { type: 'ask' });
    expect(heard).toEqual(['a ask', 'c answer', 'b ask']);
  });

  it("throws a receiver's error at the sender, and skips the later inboxes", () => {
    const outlet = new Subject<Effect>();
    const heard: Effect[] = [];
    const broken = createInbox(() => {
      throw new Error('broken invariant');
    });
    connect(outlet, { ask: [broken, createInbox<Effect>((effect) => heard.push(effect))], answer: [] });
    expect(() => emit(outlet, { type: 'ask' })).toThrow('broken invariant');
    expect(heard).toEqual([]);
  });

  it('does not compile without a route for each effect, or with an inbox for other events', () => {
    const questions = new Subject<{ readonly type: 'ask' }>();
    // @ts-expect-error `answer` has no route
    connect(new Subject<Effect>(), { ask: questions });
    // @ts-expect-error the inbox does not take `answer`
    connect(new Subject<Effect>(), { ask: questions, answer: questions });
  });
});
