import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Json } from '../../../machines/util/index.ts';
import { shortened } from '../../core/util/index.ts';
import { endedChildOf, INIT } from '../../core/xstate/events.ts';
import { fullText } from '../../tools/steps/values.ts';
import { eventTypeText } from '../../tools/ui/inspect/page/index.ts';
import { actorPathOf, RICH, request } from './api.ts';
import { useAction } from './changes.ts';
import { localTimeText } from './clock.ts';
import { excerptsOf } from './excerpts.ts';
import { changesOf, pathText, testOf, type ValueChange } from './history.ts';
import { inlineTypeTags } from './kinds.ts';
import { ActionProblem, Fact, Problem, Sheet, statesText } from './parts.tsx';
import type { ActorResponse, Chart, Charts, ListPage, SentStep } from './responses.ts';

/** The history of an actor. */

export type ShownStep = SentStep & { readonly changes: readonly ValueChange[] };

/** The page keeps so many of the latest steps. A test gets all of them. */
const MAX_SHOWN = 500;
const SHOWN_CHARACTERS = 400;

async function* pagesOf(path: string, after: number, options: Parameters<typeof request>[1]) {
  for (let next: number | null = after; next !== null;) {
    const page: ListPage<SentStep, number> & { truncated: boolean } = await request(
      `${path}/history?limit=1000&after=${next}`,
      options,
    );
    yield page;
    ({ next } = page);
  }
}

export async function withLaterSteps(path: string, known: readonly ShownStep[], signal: AbortSignal) {
  let steps: readonly (SentStep | ShownStep)[] = known;
  for await (const { items, truncated } of pagesOf(path, known.at(-1)?.index ?? 0, { ...RICH, signal })) {
    const later = items.map((step) => ({ ...inlineTypeTags(step), event: inlineTypeTags(step.event) }));
    // After a gap, or a new actor with the same id, the earlier steps do not lead to these.
    const isNew = items[0]?.cause === 'create' || items[0]?.earlierEvents?.[0]?.type === INIT;
    steps = [...(truncated || isNew ? [] : steps), ...later].slice(-MAX_SHOWN);
  }
  return steps.map((step, place): ShownStep => {
    if ('changes' in step) return step;
    return { ...step, changes: place === 0 ? [] : changesOf(steps[place - 1]?.context, step.context) };
  });
}

type StepsProps = {
  readonly chart: Chart;
  readonly id: string;
  readonly node: Charts;
  readonly steps: readonly ShownStep[];
  readonly problem: string | undefined;
  /** The position of the step that is shown. */
  readonly place: number;
  readonly move: (by: number) => void;
  readonly choose: (index: number | null) => void;
};

/** The steps, the latest first. The one that is shown has all its changes. */
export function Steps(props: StepsProps) {
  const { steps, place, move, choose, problem } = props;
  const action = useAction();
  const list = useRef<HTMLOListElement>(null);
  const isLatest = place === steps.length - 1;
  useLayoutEffect(() => {
    const [all, row] = [list.current, list.current?.querySelector<HTMLElement>('.chosen')];
    if (all && row)
      all.scrollTop = Math.min(
        row.offsetTop,
        Math.max(all.scrollTop, row.offsetTop + row.offsetHeight - all.clientHeight),
      );
  }, [isLatest ? null : steps[place]?.index]);
  const tools = (
    <>
      <button type="button" title="previous step (←)" disabled={place <= 0} onClick={() => move(-1)}>
        ← Earlier
      </button>
      <button type="button" title="next step (→)" disabled={isLatest} onClick={() => move(1)}>
        Later →
      </button>
      <button
        type="button"
        disabled={action.isBusy || steps.length === 0}
        onClick={() => action.run(() => download(props))}
      >
        Download as a test
      </button>
    </>
  );
  return (
    <Sheet title="History" name="history" tools={tools}>
      <ActionProblem action={action} />
      <Problem text={problem} />
      {steps.length === 0 && problem === undefined ? (
        <p class="empty">No history is stored. See meta.history in the machine.</p>
      ) : null}
      <ol ref={list}>
        {steps
          .map((step, at) => (
            <li
              key={step.index}
              class={`${at === place ? 'chosen' : ''} ${step.status === 'error' ? 'failing' : ''}`}
            >
              <button type="button" onClick={() => choose(at === steps.length - 1 ? null : step.index)}>
                <time>{localTimeText(step.time)}</time>
                <span>
                  <b>{eventTypeText(step.event.type).replace(/^actorum\./, '')}</b> <i>{sourceText(step)}</i>
                </span>
                <span>{outcomeText(step)}</span>
                <i>{[...new Set(step.changes.map(({ path }) => path[0]))].join(', ')}</i>
              </button>
              {at === place ? <Changes step={step} /> : null}
            </li>
          ))
          .reverse()}
      </ol>
    </Sheet>
  );
}

function outcomeText({ status, ignored, value }: SentStep): string {
  if (status === 'error') return 'suspended';
  return ignored ? 'ignored' : statesText(value).replace(/^./, '→ $&');
}

/** Where the event of a step came from, unless a client has sent it. */
function sourceText({ cause, from, event, earlierEvents, migratedFrom }: SentStep): string {
  if (migratedFrom !== undefined && cause !== 'migrate') return '+ migration';
  if (earlierEvents !== undefined)
    return cause === 'send' ? 'with input' : `${earlierEvents.length + 1} results`;
  if (cause === 'message') return `from ${from}`;
  if (cause === 'fire') return 'fired early';
  const child = cause === 'invocation' ? (endedChildOf(event.type) ?? cause) : undefined;
  if (child !== undefined) return /^\d+\./.test(child) ? cause : child;
  return cause === 'timer' ? 'timer' : '';
}

function Changes({ step: { event, changes, status, output, migratedFrom } }: { readonly step: ShownStep }) {
  const text = (value: Json) => shortened(fullText(value), SHOWN_CHARACTERS);
  const { type: _, ...fields } = event;
  return (
    <dl class="changes">
      {Object.keys(fields).length === 0 ? null : <Fact name="event">{text(fields)}</Fact>}
      {migratedFrom === undefined ? null : (
        <Fact name="migration">
          from {migratedFrom === '' ? 'no version' : `version ${migratedFrom}`}; the changes include it
        </Fact>
      )}
      {status === 'error' ? <Fact name="error">{String(output)}</Fact> : null}
      {changes.map(({ path, before, after }, place) => (
        <div key={place} data-change={pathText(path)}>
          <dt>{pathText(path)}</dt>
          <Change before={before} after={after} />
        </div>
      ))}
    </dl>
  );
}

function Change({ before, after }: Omit<ValueChange, 'path'>) {
  const texts = [before, after].flatMap((value) => (value === undefined ? [] : fullText(value)));
  const excerpts = excerptsOf(texts, SHOWN_CHARACTERS).map((parts) => parts.map(({ text }) => text).join(''));
  return (
    <dd>
      {before === undefined ? null : <del>{excerpts[0]}</del>}
      {after === undefined ? null : <ins>{excerpts.at(-1)}</ins>}
    </dd>
  );
}

async function download({
  chart: { type, version },
  id,
  node: { files, timeZone },
}: StepsProps): Promise<void> {
  const actor = await request<ActorResponse>(actorPathOf(type, id), RICH);
  let steps: SentStep[] = [];
  let isTruncated = false;
  for await (const { items, truncated } of pagesOf(actorPathOf(type, id), 0, RICH)) {
    if (truncated) [steps, isTruncated] = [[], true];
    steps.push(...items.filter(({ index }) => index <= actor.index));
  }
  const link = document.createElement('a');
  link.href = URL.createObjectURL(
    new Blob([testOf({ type, id, files, timeZone, steps, isTruncated, version, actor })]),
  );
  link.download = `${`${type}-${id}`.replace(/[^\w-]+/g, '_').slice(0, 80)}.test.ts`;
  link.click();
  URL.revokeObjectURL(link.href);
}
