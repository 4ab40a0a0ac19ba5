import { useState } from 'preact/hooks';
import { Drawing, Fields, useKeys, Zoom } from '../../tools/ui/inspect/page/index.ts';
import { actorPathOf, type Refused, RICH, request, usePolled } from './api.ts';
import { change, useAction } from './changes.ts';
import { ageText, localTimeText } from './clock.ts';
import { Create, Replace, Send, type Target, type TargetProps } from './forms.tsx';
import { fieldsOf } from './history.ts';
import { inlineTypeTags } from './kinds.ts';
import {
  ActionProblem,
  ChangeButton,
  Name,
  Problem,
  Sheet,
  Status,
  statesText,
  TrimmedLink,
  useDrawing,
} from './parts.tsx';
import { actorLink, listLink } from './places.ts';
import type { ActorResponse, Chart, Charts, DeadLetterFields } from './responses.ts';
import { type ShownStep, Steps, withLaterSteps } from './steps.tsx';
import { DeadLetters, Work } from './work.tsx';

type ActorProps = { readonly chart: Chart; readonly id: string; readonly node: Charts };
/** The actor is null if it does not exist. */
type Loaded = {
  readonly actor: ActorResponse | null;
  readonly steps: readonly ShownStep[];
  readonly problem?: string;
  /** An actor that does not exist can have dead letters, too. */
  readonly absent?: DeadLetterFields;
};

async function load(path: string, signal: AbortSignal, before: Loaded | undefined): Promise<Loaded> {
  let absent: DeadLetterFields = {};
  const actor = await request<ActorResponse>(path, { ...RICH, signal }).then(
    inlineTypeTags,
    (error: Refused) => {
      if (error.status !== 404) throw error;
      absent = error.body;
      return null;
    },
  );
  const known = before?.steps ?? [];
  if (actor === null) return { actor, steps: [], absent };
  if (actor.index === before?.actor?.index && before.problem === undefined) return { actor, steps: known };
  // A client may be allowed to see an actor, but not its history.
  return withLaterSteps(path, known, signal).then(
    (steps) => ({ actor, steps }),
    (error: Refused) => ({ actor, steps: known, problem: error.message }),
  );
}

/** One actor: its chart, its context, what it waits for, and its history. */
export function ActorScreen({ chart, id, node }: ActorProps) {
  const { type } = chart;
  const target = { path: actorPathOf(type, id), name: `${type} ${id}` };
  const { value, error } = usePolled<Loaded>(id, async (signal, before) => load(target.path, signal, before));
  const { drawn, problem } = useDrawing(chart, false);
  const [zoom, setZoom] = useState(1);
  /** The index of the step that is shown; null for the present. */
  const [chosen, choose] = useState<number | null>(null);
  const { actor, steps = [] } = value ?? {};
  const past = steps.findIndex(({ index }) => index === chosen);
  const place = past < 0 ? steps.length - 1 : past;
  const move = (by: number) =>
    choose(place + by >= steps.length - 1 ? null : (steps[Math.max(0, place + by)]?.index ?? null));
  useKeys({ ArrowLeft: () => move(-1), ArrowRight: () => move(1) });
  const step = steps[place];
  const shown = past < 0 ? actor : step;
  const lit = drawn && {
    chart: drawn.model.root.id,
    state: shown?.value ?? {},
    from: steps[place - 1]?.value ?? drawn.model.root.initial ?? {},
    event: step?.event.type ?? '',
  };
  const when =
    past < 0 || step === undefined ? null : <span class="tag past">at {localTimeText(step.time)}</span>;
  return (
    <>
      <Heading type={type} id={id} target={target} actor={actor} />
      <Problem text={error?.status === 0 ? undefined : error?.message} />
      {actor ? <Failure target={target} actor={actor} /> : null}
      <div class="columns actor-columns">
        <div>
          <Sheet
            title="Chart"
            name="lit"
            tools={
              <>
                {when}
                <Zoom zoom={zoom} setZoom={setZoom} />
              </>
            }
          >
            {drawn === undefined ? (
              <p class="empty">{problem ?? 'Drawing the chart …'}</p>
            ) : (
              <Drawing svg={drawn.svg} actor={lit} zoom={zoom} height={540} scales={[0.65, 1.15]} />
            )}
          </Sheet>
        </div>
        <div class="side">
          {actor ? (
            <Steps {...{ chart, id, node, steps, place, move, choose }} problem={value?.problem} />
          ) : null}
          <DeadLetters target={target} letters={actor ?? value?.absent ?? {}} />
          {shown ? (
            <Sheet title="Context" name="context" tools={when}>
              <Fields
                fields={fieldsOf(shown.context)}
                changed={step?.changes.map(({ path }) => String(path[0])) ?? []}
              />
            </Sheet>
          ) : null}
          {shown?.status === 'done' && shown.output !== null ? (
            <Sheet title="Output">
              <Fields fields={fieldsOf(shown.output)} changed={[]} />
            </Sheet>
          ) : null}
          {actor ? <Work target={target} actor={actor} /> : null}
        </div>
        <div>
          {actor === null || actor?.status === 'active' ? (
            <Send target={target} accepts={actor?.accepts ?? drawn?.model.events ?? []} steps={steps} />
          ) : null}
          {actor === null ? <Create target={target} id={id} /> : null}
          {actor && !actor.incompatible ? <Replace target={target} actor={actor} /> : null}
        </div>
      </div>
    </>
  );
}

/** Why an actor is suspended or incompatible. For an incompatible one, the repair follows at once. */
function Failure({ target, actor }: TargetProps) {
  const { error, incompatible } = actor;
  if (error === null) return null;
  return (
    <>
      <div class="problem" role="alert">
        <b>{String(error.message)}</b>
        {incompatible ? (
          <p>
            Deploy code that can load this actor, with a migration or by a rollback. Or replace its state.
          </p>
        ) : null}
        {error.stack === null ? null : (
          <details>
            <summary>Stack</summary>
            <pre>{error.stack}</pre>
          </details>
        )}
      </div>
      {incompatible ? <Replace target={target} actor={actor} /> : null}
    </>
  );
}

type HeadingProps = {
  readonly type: string;
  readonly id: string;
  readonly target: Target;
  readonly actor: ActorResponse | null | undefined;
};

function Heading({ type, id, target, actor }: HeadingProps) {
  const action = useAction();
  const repair = (name: string, text: string, look = '') => (
    <ChangeButton
      class={look}
      disabled={action.isBusy}
      onClick={() =>
        action.run(() => change(`${text} ${target.name}`, 'POST', `${target.path}/${name}`, '{}'))
      }
    >
      {text}
    </ChangeButton>
  );
  const remove = () => {
    if (confirm(`Delete ${type} ${id} and its history? This cannot be undone.`))
      void action.run(() => change(`Delete ${target.name}`, 'DELETE', target.path));
  };
  return (
    <>
      <div class="row heading">
        <h1>
          <a href={listLink(type)}>{type}</a> <i>/</i> <Name text={id} />
        </h1>
        {actor === null ? <span class="quiet">does not exist</span> : null}
        {actor ? (
          <>
            <Status
              status={actor.incompatible ? 'incompatible' : actor.status}
              isRetrying={actor.status === 'active' && actor.invocations.some(({ error }) => error !== null)}
            />
            <span class="quiet" data-now={statesText(actor.value)}>
              {statesText(actor.value) === '' ? '' : 'in '}
              <b>{statesText(actor.value)}</b> {actor.since === null ? '' : `for ${ageText(actor.since)}`}
              {actor.version === null ? '' : ` · version ${actor.version}`}
            </span>
            <span class="grow" />
            <span class="row">
              {actor.status === 'error' && !actor.incompatible ? repair('retry', 'Retry', 'main') : null}
              {actor.status === 'active' && actor.deadLetterCount ? repair('retry', 'Retry') : null}
              {actor.status === 'paused' ? repair('resume', 'Resume', 'main') : null}
              {actor.status === 'active' ? repair('pause', 'Pause') : null}
              <ChangeButton class="danger" disabled={action.isBusy} onClick={remove}>
                Delete
              </ChangeButton>
            </span>
          </>
        ) : null}
      </div>
      <ActionProblem action={action} />
      {actor === null ? <TrimmedLink text={id} linkTo={(name) => actorLink(type, name)} /> : null}
    </>
  );
}
