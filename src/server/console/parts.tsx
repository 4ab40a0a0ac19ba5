import { type ButtonHTMLAttributes, type ComponentChildren, createContext } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import type { ChartModel } from '../../core/runtime/index.ts';
import type { StateValue } from '../../core/trace/index.ts';
import { messageOf } from '../../core/util/index.ts';
import { drawModel } from '../../tools/ui/charts/draw/index.ts';
import { overviewOf } from '../../tools/ui/charts/overview.ts';
import { stateText, tint } from '../../tools/ui/inspect/page/index.ts';
import { request } from './api.ts';
import type { useAction } from './changes.ts';
import { encoded } from './places.ts';
import type { Chart } from './responses.ts';

/** Parts that several screens use. */

type SheetProps = {
  readonly title: ComponentChildren;
  readonly tools?: ComponentChildren;
  readonly name?: string;
  readonly children: ComponentChildren;
};

export function Sheet({ title, tools, name = '', children }: SheetProps) {
  return (
    <section class={`sheet ${name}`}>
      <header class="row">
        <h2>{title}</h2>
        <span class="grow" />
        {tools}
      </header>
      {children}
    </section>
  );
}

type FactProps = {
  readonly name: string;
  /** Draws a bar below the text; from 0 to 1. */
  readonly share?: number | undefined;
  readonly isBad?: boolean | undefined;
  /** Null if the figure is not known. */
  readonly children: ComponentChildren;
};

/** An entry of a description list. */
export function Fact({ name, share, isBad, children }: FactProps) {
  return (
    <div>
      <dt>{name}</dt>
      <dd class={isBad ? 'wrong' : undefined}>
        {children ?? <i>unknown</i>}
        {share === undefined ? null : <div class="share" style={{ '--share': String(share) }} />}
      </dd>
    </div>
  );
}

export function Problem({ text }: { readonly text: string | undefined }) {
  return text === undefined ? null : (
    <p class="problem" role="alert">
      {text}
    </p>
  );
}

/** Why the latest action has failed. Unlike a `Problem`, it does not end by itself, so the user can dismiss it. */
export function ActionProblem({ action }: { readonly action: ReturnType<typeof useAction> }) {
  return action.problem === undefined ? null : (
    <p class="problem dismissible" role="alert">
      <span class="grow">{action.problem}</span>
      <button type="button" aria-label="Dismiss" onClick={action.dismiss}>
        ✕
      </button>
    </p>
  );
}

/** Whether the user's token may only read. */
export const ReadOnly = createContext(false);
export const READ_ONLY_REASON = 'This token may only read. To change data, sign in with a write token.';

/**
 * A button that changes data. It ignores the second click of a double click, which may come after the change has ended
 * and has put another button in its place. It is disabled for a token that may only read.
 */
export function ChangeButton({ onClick, ...props }: ButtonHTMLAttributes<HTMLButtonElement>) {
  const isReadOnly = useContext(ReadOnly);
  return (
    <button
      type="button"
      {...props}
      {...(isReadOnly && { disabled: true, title: READ_ONLY_REASON })}
      onClick={(event) => (event.detail > 1 ? event.preventDefault() : onClick?.(event))}
    />
  );
}

/** White space at an end, repeated, or other than a space, and characters that have no shape. */
const INVISIBLE = /^ | $| {2}|(?! )[\p{C}\p{Z}]/gu;

/** An id or a key. One with invisible characters is shown as a string literal. */
export function Name({ text }: { readonly text: string }) {
  if (text.search(INVISIBLE) < 0) return <bdi>{text}</bdi>;
  const toEscape = (character: string) => `\\u{${character.codePointAt(0)!.toString(16)}}`;
  return <bdi class="literal">{JSON.stringify(text).replace(/(?! )[\p{C}\p{Z}]/gu, toEscape)}</bdi>;
}

/** Offers the name without the white space around it, for one that does not exist. */
export function TrimmedLink({
  text,
  linkTo,
}: {
  readonly text: string;
  readonly linkTo: (name: string) => string;
}) {
  const trimmed = text.trim();
  if (trimmed === text || trimmed === '') return null;
  return (
    <p class="problem" role="alert">
      This name begins or ends with white space. Did you mean{' '}
      <a href={linkTo(trimmed)}>
        <Name text={trimmed} />
      </a>
      ?
    </p>
  );
}

/** A state that belongs to the current entry of the browser's history, so that Back and a reload restore it. */
export function usePlaceState<T>(name: string, initial: T): readonly [T, (value: T) => void] {
  const [value, setValue] = useState<T>(history.state?.[name] ?? initial);
  const keep = (next: T) => {
    setValue(next);
    history.replaceState({ ...history.state, [name]: next }, '');
  };
  return [value, keep];
}

type PagesProps = {
  /** Where the pages up to this one begin. */
  readonly afters: readonly string[];
  readonly next: string | null | undefined;
  readonly setAfters: (afters: readonly string[]) => void;
};

export function Pages({ afters, next, setAfters }: PagesProps) {
  return (
    <div class="row pages" hidden={afters.length === 0 && !next}>
      <button type="button" disabled={afters.length === 0} onClick={() => setAfters(afters.slice(0, -1))}>
        Previous
      </button>
      <span class="quiet">page {afters.length + 1}</span>
      <button type="button" disabled={!next} onClick={() => setAfters([...afters, next ?? ''])}>
        Next
      </button>
    </div>
  );
}

const COLOURS = new Map(
  Object.entries({ active: 'good', error: 'lost', incompatible: 'lost', paused: 'paused' }),
);

/** The console's words for the statuses. Many machines have a state "active", so the status has another word. */
export const STATUS_TEXTS: ReadonlyMap<string, string> = new Map(
  Object.entries({ active: 'running', error: 'suspended', paused: 'paused', done: 'done' }),
);

export function Status({ status, isRetrying }: { readonly status: string; readonly isRetrying: boolean }) {
  if (isRetrying)
    return (
      <span class="tag retrying" data-status={status}>
        retrying
      </span>
    );
  return (
    <span class="tag" style={tint(COLOURS.get(status) ?? 'soft')} data-status={status}>
      {STATUS_TEXTS.get(status) ?? status}
    </span>
  );
}

/** The innermost states of a state value; empty for a machine without states. */
export function statesText(value: StateValue): string {
  return stateText('chart', value ?? {});
}

export type Drawn = { readonly model: ChartModel; readonly svg: string };

const drawings = new Map<string, Promise<Drawn>>();

async function draw({ type }: Chart, isOverview: boolean): Promise<Drawn> {
  const model = await request<ChartModel>(`charts/${encoded(type)}`);
  const overview = overviewOf(model);
  // An overview without arrows would show nothing of what the machine does.
  const hasArrows = overview.states.some(({ transitions }) => transitions.length > 0);
  return { model, svg: await drawModel(isOverview && hasArrows ? overview : model) };
}

/** The drawing of a type's chart. After a deploy, the old one stays until the new one is drawn. */
export function useDrawing(chart: Chart, isOverview: boolean): { drawn?: Drawn; problem?: string } {
  const [state, setState] = useState<{ drawn?: Drawn; problem?: string }>({});
  const key = `${isOverview} ${chart.hash}`;
  // Each poll gives a new object, so a failed request is repeated.
  useEffect(() => {
    let isCurrent = true;
    drawings
      .getOrInsertComputed(key, () => draw(chart, isOverview))
      .then(
        (drawn) => isCurrent && setState((before) => (before.drawn === drawn ? before : { drawn })),
        (error) => {
          drawings.delete(key);
          if (isCurrent) setState({ problem: `The chart cannot be drawn: ${messageOf(error)}` });
        },
      );
    return () => {
      isCurrent = false;
    };
  }, [chart, key]);
  return state;
}
