import { useEffect, useState } from 'preact/hooks';
import { fromJson } from '../../../../../machines/util/parse-json.ts';
import { CHECK_STEP_MS } from '../../../../core/trace/format.ts';
import type { EnabledStep, NextSteps, PropertyStatus } from '../../../steps/next-steps.ts';
import { useMoves } from './frames.tsx';
import { tint } from './labels.ts';
import type { Props } from './view.ts';

const GROUPS: { readonly [kind in EnabledStep['kind']]: string } = {
  start: 'Start a node',
  request: 'Send a request',
  deliver: 'Deliver a message',
  timer: 'Fire a timer',
  duplicate: 'Deliver a duplicate',
  drop: 'Drop a message',
  crash: 'Crash or restart',
};

const TINTS: { readonly [status in PropertyStatus['status']]: string } = {
  holds: 'good',
  reached: 'good',
  'not reached': 'other',
  violated: 'fault',
  throws: 'fault',
};

const EMPTY: NextSteps = { at: 0, enabled: [], properties: [], problems: [] };

async function ask(query: string): Promise<NextSteps> {
  // `fetch` reports a lost connection with a TypeError.
  const text = await fetch(`steps?${query}`, { method: 'POST' })
    .then((response) => (response.ok ? response.text() : null))
    .catch((error) => (error instanceof TypeError ? null : Promise.reject(error)));
  if (text === null) return { ...EMPTY, problems: ['The command that served this page has ended.'] };
  return fromJson(text) as NextSteps;
}

/** The event, and its result if it has several, as a read of `seq-kv` does. */
function labelOf(step: EnabledStep, all: readonly EnabledStep[]): string {
  const isAmbiguous = all.some((one) => one !== step && one.node === step.node && one.event === step.event);
  return isAmbiguous ? step.text.slice(step.node.length) : step.event;
}

/** The properties at the current moment, and a button for each step that can follow it. */
export function NextStepPanel({ recording, player }: Props) {
  useMoves(player);
  const position = Math.floor(player.ms / CHECK_STEP_MS);
  const query =
    recording.ended && player.isUpToDate ? `revision=${recording.header?.revision}&at=${position}` : null;
  const [shown, setShown] = useState({ query: '', ...EMPTY });
  useEffect(() => {
    let isWanted = true;
    if (query !== null) void ask(query).then((next) => isWanted && setShown({ query, ...next }));
    return () => {
      isWanted = false;
    };
  }, [query]);
  const { at, enabled, properties, problems } = shown;
  const isBusy = shown.query !== query;
  const take = async (step: EnabledStep) => {
    if (isBusy) return;
    setShown({ ...shown, query: '' });
    player.expectStep();
    const next = await ask(`${query}&take=${enabled.indexOf(step)}`);
    // After a success, the server sends the new run.
    if (next.enabled.length === 0) setShown({ query: shown.query, ...next });
  };
  return (
    <section class="next-steps" aria-label="Next step" aria-busy={isBusy}>
      <ul class="properties" aria-live="polite">
        {properties.map(({ name, status }) => (
          <li key={name} data-status={status} style={tint(TINTS[status])}>
            <span class="badge">{status}</span> {name}
          </li>
        ))}
      </ul>
      {problems.map((text) => (
        <p key={text} class="failure" role="alert">
          {text}
        </p>
      ))}
      <header class="row">
        <h2 class="grow">Choose step {at + 1}</h2>
        <button
          type="button"
          disabled={position === 0}
          onClick={() => player.seek((position - 1) * CHECK_STEP_MS)}
        >
          Back
        </button>
      </header>
      <div class="choices">
        {enabled.length === 0 && !isBusy ? <p class="quiet">No step is enabled.</p> : null}
        {Object.entries(GROUPS).map(([kind, title]) => {
          const own = enabled.filter((step) => step.kind === kind);
          return own.length === 0 ? null : (
            <fieldset key={kind}>
              <legend class="quiet">{title}</legend>
              {own.map((step, index) => (
                <button
                  // A button that has the focus, or is being pressed, must not become another step.
                  key={`${index} ${step.text}`}
                  type="button"
                  class="choice"
                  title={step.text}
                  aria-disabled={isBusy}
                  // The second click of a double click would take the step that has moved under the pointer.
                  onClick={({ detail: clicks }) => clicks > 1 || take(step)}
                >
                  <b>{step.node}</b> {labelOf(step, own)}
                </button>
              ))}
            </fieldset>
          );
        })}
      </div>
    </section>
  );
}
