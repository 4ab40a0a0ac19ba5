import { useState } from 'preact/hooks';
import type { Json } from '../../../machines/util/index.ts';
import { counted } from '../../core/util/index.ts';
import { isInternal } from '../../core/xstate/events.ts';
import { eventTypeText, Fields } from '../../tools/ui/inspect/page/index.ts';
import { describeWait } from '../util/wait-text.ts';
import { change, useAction } from './changes.ts';
import { ageText, localTimeText, nowMs, spanText } from './clock.ts';
import type { Target, TargetProps } from './forms.tsx';
import { fieldsOf } from './history.ts';
import { ActionProblem, ChangeButton, Sheet, statesText } from './parts.tsx';
import type { ActorResponse, DeadLetterFields } from './responses.ts';

/** An actor can have 10,000 timers and children. */
const MAX_SHOWN = 100;

const MAX_LETTERS = 10;

/** The events that are kept for an actor because it could not take them. Shows nothing without any. */
export function DeadLetters({
  target: { path, name },
  letters,
}: {
  readonly target: Target;
  readonly letters: DeadLetterFields;
}) {
  const { deadLetters = [], deadLetterCount: count = 0 } = letters;
  const action = useAction();
  if (count === 0) return null;
  const shown = deadLetters.slice(0, MAX_LETTERS);
  const discard = () => {
    if (confirm(`Discard ${counted(count, 'dead letter')}? This cannot be undone.`))
      void action.run(() => change(`Discard the dead letters of ${name}`, 'POST', `${path}/discard`, '{}'));
  };
  const tools = (
    <>
      <span class="quiet">{count > shown.length ? `the first ${shown.length} of ${count}` : count}</span>
      <ChangeButton class="danger" disabled={action.isBusy} onClick={discard}>
        Discard
      </ChangeButton>
    </>
  );
  return (
    <div class="sheet work">
      <Sheet title="Dead letters" name="dead-letters" tools={tools}>
        <ActionProblem action={action} />
        <ul>
          <li class="wrong">
            These events or their inputs were refused, or made a step fail. The node's log has the reason. A
            retry redelivers them.
          </li>
          {shown.map(({ from, event: { type, ...fields } }, place) => (
            <li key={place}>
              <b>{type}</b> <i>from {from}</i>
              {Object.keys(fields).length > 0 ? (
                <Fields fields={fields as Record<string, Json>} changed={[]} />
              ) : null}
            </li>
          ))}
        </ul>
      </Sheet>
    </div>
  );
}

/** Selects the work that contains a text. Failing invocations and running children come first, as lists are cut off. */
function selectWork({ timers, invocations, children }: ActorResponse, text: string) {
  const matches = (...parts: readonly unknown[]) =>
    parts.join(' ').toLowerCase().includes(text.trim().toLowerCase());
  return {
    timers: timers.filter(({ event, child }) => matches(event, child)),
    invocations: invocations
      .filter(({ id, src, error }) => matches(id, src, error))
      .sort((a, b) => Number(a.error === null) - Number(b.error === null)),
    children: children
      .filter(({ id, parent, value }) => matches(id, parent, statesText(value)))
      .sort((a, b) => Number(a.ended) - Number(b.ended)),
  };
}

/** The timers, the invocations and the child machines of an actor. */
export function Work({ target: { path, name }, actor }: TargetProps) {
  const [filter, setFilter] = useState('');
  const { timers, invocations, children } = selectWork(actor, filter);
  const isCut = [timers, invocations, children].some(({ length }) => length > MAX_SHOWN);
  const action = useAction();
  const number = ({ length }: readonly unknown[]) => (
    <span class="quiet">{length > MAX_SHOWN ? `the first ${MAX_SHOWN} of ${length}` : length || 'none'}</span>
  );
  return (
    <div class="sheet work">
      {isCut || filter !== '' ? (
        <input
          type="search"
          aria-label="filter timers, invocations and children"
          placeholder="filter by id, state or error"
          value={filter}
          onInput={({ currentTarget }) => setFilter(currentTarget.value)}
        />
      ) : null}
      <Sheet title="Timers" tools={number(timers)}>
        <ActionProblem action={action} />
        <ul>
          {timers.slice(0, MAX_SHOWN).map(({ key, event, due, child }) => (
            <li key={key} class="row">
              <span class="grow">
                <b>{eventTypeText(event ?? 'an event')}</b> {child === undefined ? null : <i>of {child} </i>}
                <i title={localTimeText(due)}>
                  {due > nowMs() ? `in ${spanText(due - nowMs())}` : `overdue by ${ageText(due)}`}
                </i>
              </span>
              <ChangeButton
                disabled={action.isBusy || actor.status !== 'active'}
                onClick={() =>
                  action.run(() =>
                    change(`Fire a timer of ${name}`, 'POST', `${path}/fire`, JSON.stringify({ timer: key })),
                  )
                }
              >
                Fire now
              </ChangeButton>
            </li>
          ))}
        </ul>
      </Sheet>
      <Sheet title="Invocations" tools={number(invocations)}>
        <ul>
          {invocations
            .slice(0, MAX_SHOWN)
            .map(({ id, src, key, kind, since, attempts, concurrencyKey, error, ...wait }) => (
              <li key={key} title={`id ${id}, idempotency key ${key}`}>
                <b>{isInternal(src) ? id : src}</b>{' '}
                <i>
                  {kind}, pending for {ageText(since)}, {counted(attempts, 'attempt')}
                  {wait.waiting
                    ? `, ${describeWait(wait, (dueMs) => spanText(Math.max(0, dueMs - nowMs())))}`
                    : ''}
                  {concurrencyKey == null ? '' : `, concurrency key ${JSON.stringify(concurrencyKey)}`}
                </i>
                {error === null ? null : <p class="wrong">{error}</p>}
              </li>
            ))}
        </ul>
      </Sheet>
      <Sheet title="Children" tools={number(children)}>
        <ul>
          {children.slice(0, MAX_SHOWN).map(({ id, value, context, parent, ended }, place) => (
            <li key={place}>
              <b>{id}</b> {parent === undefined ? null : <i>of {parent} </i>}
              {statesText(value)} {ended ? <i>ended</i> : null}
              {Object.keys(context ?? {}).length > 0 ? (
                <Fields fields={fieldsOf(context ?? null)} changed={[]} />
              ) : null}
            </li>
          ))}
        </ul>
      </Sheet>
    </div>
  );
}
