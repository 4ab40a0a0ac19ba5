import type { InspectionEvent } from 'xstate';
import { definitionOf } from '../runtime/introspection/model.ts';
import { Feed } from './feed.ts';
import { TRACE_FORMAT, TRACE_VERSION, type TraceHeader, type TraceSink } from './format.ts';
import { Tracer } from './tracer.ts';

/** A value for the option `inspect` of XState's `createActor`. */
export type Inspector = (event: InspectionEvent) => void;

export type InspectorOptions = {
  /** In Node: the port of the page on 127.0.0.1. By default, any free port. */
  readonly port?: number;
  /** Whether to open the page. By default, Node only prints its address, and browsers open it. */
  readonly open?: boolean;
};

/** How much of the past a page shows that is opened late. */
const RING_LIMITS = { records: 20_000, characters: 8 * 1024 * 1024 };

/** Records the actors of this program for viewers. */
export function recordActors(): { readonly feed: Feed; readonly inspect: Inspector } {
  const feed = new Feed(actorsHeader(), RING_LIMITS);
  const recorder = new ActorRecorder((record) => feed.push(record));
  return { feed, inspect: (event) => recorder.take(event) };
}

/** The header of a recording of XState actors. */
export function actorsHeader(): TraceHeader {
  return {
    ...{ format: TRACE_FORMAT, version: TRACE_VERSION, program: 'actorum', ran: 'actors', command: '' },
    ...{ seed: 0, nodes: [], time: 'real', startedAtMs: Date.now(), charts: [] },
  };
}

type Event = { readonly type: string };
type Snapshot = { readonly [field in 'value' | 'context' | 'output' | 'error']?: unknown } & {
  readonly status?: string;
};
type Fields = { readonly [field: string]: unknown };

/** An event of `@statelyai/inspect`, as its WebSocket and window messages contain it. */
type StatelyEvent = {
  readonly type: string;
  readonly sessionId: string;
  readonly rootId?: string;
  readonly name?: string;
  readonly parentId?: string;
  readonly definition?: string;
  readonly sourceId?: string;
  readonly event?: Event;
  readonly snapshot?: Snapshot;
};

/** The parts of an XState actor that are used here. */
type ActorRef = {
  readonly sessionId: string;
  readonly id: string;
  readonly src?: unknown;
  readonly _parent?: ActorRef;
  readonly logic?: { readonly config?: unknown };
};

type Known = {
  readonly name: string;
  readonly chart: string;
  readonly isRoot: boolean;
  /** The last recorded snapshot, and XState's object for it. */
  before: { readonly value: unknown; readonly context: Fields; readonly of: Snapshot } | null;
  /** The names of the actions since the last snapshot. */
  actions: Event[];
};

/** Charts beyond this number are not drawn. */
const MAX_CHARTS = 1000;
const MAX_FINISHED = 20;

/**
 * Records what the actors of XState systems do. Understands XState's inspection events, and those of
 * `@statelyai/inspect`.
 */
export class ActorRecorder {
  readonly #tracer: Tracer;
  readonly #actors = new Map<string, Known>();
  readonly #names = new Set<string>();
  /** The ids of charts by their definitions, and the definitions by the machines' configs. */
  readonly #charts = new Map<string, string>();
  readonly #definitions = new WeakMap<object, string>();

  /** Outermost actors that have ended. The page still shows the latest of them. */
  readonly #finished: string[] = [];

  /** @param nowMs milliseconds since the recording began. By default, real time */
  constructor(sink: TraceSink, nowMs?: () => number) {
    const beganMs = performance.now();
    this.#tracer = new Tracer(sink, nowMs ?? (() => performance.now() - beganMs));
  }

  /** Records an event of XState's option `inspect`. Never throws, because this runs inside of the actors. */
  take(inspected: InspectionEvent): void {
    try {
      this.#take(inspected);
    } catch {
      // A value that cannot be read, such as one with a getter that throws, is not worth an error in the program.
    }
  }

  #take(inspected: InspectionEvent): void {
    const ref = inspected.actorRef as unknown as ActorRef;
    const { sessionId } = ref;
    switch (inspected.type) {
      case '@xstate.actor':
        return this.#meet(sessionId, nameOf(ref), ref._parent === undefined, this.#definitionOf(ref));
      case '@xstate.event':
        return this.#send(
          (inspected.sourceRef as ActorRef | undefined)?.sessionId,
          sessionId,
          inspected.event,
        );
      case '@xstate.action':
        if (!inspected.action.type.startsWith('xstate.')) {
          this.#actors.get(sessionId)?.actions.push({ type: inspected.action.type });
        }
        return;
      // A microstep is reported before its messages, and the snapshot after them. Only machines have microsteps.
      case '@xstate.microstep':
        return this.#step(sessionId, inspected.event, inspected.snapshot as Snapshot, true);
      case '@xstate.snapshot':
        return this.#step(sessionId, inspected.event, inspected.snapshot as Snapshot);
    }
  }

  /** Records a message of `@statelyai/inspect`, which is JSON. Ignores anything else. */
  takeStately(message: string): void {
    try {
      this.#takeStately(JSON.parse(message));
    } catch {
      // Any program on this machine can send messages.
    }
  }

  #takeStately(heard: StatelyEvent): void {
    const { type, sessionId, rootId, name, parentId, definition = '{}', sourceId, event, snapshot } = heard;
    if (type === '@xstate.actor') {
      // Actors without a machine have a definition with nothing but an id.
      const isMachine = Object.keys(JSON.parse(definition)).length > 1;
      this.#meet(sessionId, name ?? sessionId, parentId === undefined, isMachine ? definition : undefined);
      // XState's actors report their first snapshot later. Those of other libraries do not.
      if (rootId === undefined && snapshot !== undefined)
        this.#step(sessionId, { type: 'xstate.init' }, snapshot);
    } else if (type === '@xstate.event' && event !== undefined) {
      this.#send(sourceId, sessionId, event);
    } else if (type === '@xstate.snapshot' && event !== undefined && snapshot !== undefined) {
      const before = this.#actors.get(sessionId)?.before?.context ?? {};
      this.#step(sessionId, event, { ...snapshot, context: sameAs(before, snapshot.context) });
    }
  }

  #meet(sessionId: string, given: string, isRoot: boolean, definition: string | undefined): void {
    let name = given;
    for (let copy = 2; this.#names.has(name); copy += 1) name = `${given} ${copy}`;
    this.#names.add(name);
    // A system starts with its innermost actors. The page begins with the outermost one.
    if (isRoot) this.#tracer.cluster([name]);
    const chart = definition === undefined ? '' : this.#chartOf(definition);
    this.#actors.set(sessionId, { name, chart, isRoot, before: null, actions: [] });
  }

  #send(source: string | undefined, target: string, event: Event): void {
    const from = source === undefined ? undefined : this.#actors.get(source);
    const to = this.#actors.get(target);
    // The start of a system is no message, nor is what a promise or an observable tells itself.
    if (to === undefined || (from === undefined && event.type === 'xstate.init')) return;
    if (from === to && to.chart === '') return;
    this.#tracer.heard(from?.name ?? '', to.name, event);
    // An actor tells its parent that it is done, and has its last snapshot only after the parent's next messages.
    if (source !== undefined && from !== undefined && /^xstate\.(done|error)\.actor/.test(event.type)) {
      const { output, error } = event as Fields;
      if (from.chart === '') this.#step(source, event, { status: 'done', output, error });
      else if (from.before !== null) this.#step(source, event, from.before.of);
    }
  }

  /** @param mayContinue whether the actor may still send messages, although its snapshot is its last one */
  #step(sessionId: string, event: Event, snapshot: Snapshot, mayContinue = false): void {
    const actor = this.#actors.get(sessionId);
    if (actor === undefined) return;
    const { name, chart, before, actions: effects } = actor;
    const { status = 'active', value, context, ...more } = snapshot;
    const isOver = status === 'stopped' || (status !== 'active' && !actor.isRoot && !mayContinue);
    if (before?.of === snapshot && !isOver) return;
    const after = {
      value: value ?? status,
      context: chart === '' ? fieldsOf({ context, ...more }) : withResult(context as Fields, more),
      status: isOver ? status : 'active',
      of: snapshot,
    };
    this.#tracer.step(name, { actor: '', chart, event, before, snapshot: after, effects });
    actor.before = after;
    actor.actions = [];
    if (isOver) {
      this.#actors.delete(sessionId);
      this.#names.delete(name);
    } else if (status !== 'active') {
      this.#finished.push(sessionId);
      const [oldest = ''] = this.#finished.length > MAX_FINISHED ? this.#finished.splice(0, 1) : [];
      this.#step(oldest, { type: 'xstate.stop' }, { status: 'stopped' });
    }
  }

  #definitionOf({ logic }: ActorRef): string | undefined {
    const config = logic?.config;
    if (typeof config !== 'object' || config === null) return undefined;
    let known = this.#definitions.get(config);
    if (known === undefined) {
      const { context: _, ...definition } = definitionOf({ config }) as Fields;
      known = JSON.stringify(definition);
      this.#definitions.set(config, known);
    }
    return known;
  }

  /** The id of a chart. Different charts may have the same id, so later ones get a number. */
  #chartOf(definition: string): string {
    const known = this.#charts.get(definition);
    if (known !== undefined || this.#charts.size === MAX_CHARTS) return known ?? '';
    const { id = 'machine' } = JSON.parse(definition) as { readonly id?: string };
    const taken = new Set(this.#charts.values());
    let chart = id;
    for (let copy = 2; taken.has(chart); copy += 1) chart = `${id} ${copy}`;
    this.#charts.set(definition, chart);
    this.#tracer.chart(chart, definition);
    return chart;
  }
}

/** The name of an actor for people. XState generates ids for roots (`x:0`) and for invoked actors (`0.form.loading`). */
function nameOf({ id, sessionId, src, logic }: ActorRef): string {
  if (id !== sessionId && !/^\d+\./.test(id)) return id;
  const { id: chart = 'machine' } = (logic?.config ?? {}) as { readonly id?: string };
  return typeof src === 'string' && !src.startsWith('xstate.') ? src : chart;
}

/** Leaves out the fields without a value, and the internal ones. */
function fieldsOf(fields: Fields): Fields {
  return Object.fromEntries(
    Object.entries(fields).filter(([name, value]) => value !== undefined && !name.startsWith('_')),
  );
}

/** The context of a machine, with its output or error when it has ended. */
function withResult(context: Fields, { output, error }: Fields): Fields {
  return output === undefined && error === undefined
    ? context
    : { ...context, ...fieldsOf({ output, error }) };
}

/** A context from JSON, with the earlier objects for fields that have not changed. */
function sameAs(before: Fields, context: unknown): unknown {
  if (typeof context !== 'object' || context === null) return context;
  const isSame = (name: string, value: unknown) => JSON.stringify(before[name]) === JSON.stringify(value);
  return Object.fromEntries(
    Object.entries(context).map(([name, value]) => [name, isSame(name, value) ? before[name] : value]),
  );
}
