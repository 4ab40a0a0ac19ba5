import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { fromJson } from '../../../machines/json.ts';
import { messageOf } from '../../core/util/format.ts';
import { change, useAction } from './api.ts';
import { isSameText } from './history.ts';
import { Problem, Sheet } from './parts.tsx';
import type { ActorResponse, SentStep } from './responses.ts';

/** The forms that change an actor. */

type FormProps = {
  readonly label: string;
  readonly verb: string;
  readonly text: string;
  readonly placeholder?: string;
  readonly setText: (text: string) => void;
  readonly submit: (value: unknown) => Promise<unknown>;
  readonly children?: ComponentChildren;
};

export function JsonForm({ label, verb, text, placeholder, setText, submit, children }: FormProps) {
  const action = useAction();
  const parsed = () => {
    try {
      return fromJson(text);
    } catch (error) {
      throw new Error(`The ${label} must be JSON: ${messageOf(error)}`);
    }
  };
  return (
    <form
      class="form"
      onSubmit={(event) => {
        event.preventDefault();
        void action.run(async () => submit(parsed()));
      }}
    >
      {children}
      <textarea
        aria-label={label}
        placeholder={placeholder}
        spellcheck={false}
        rows={Math.min(
          16,
          Math.max(2, text.split('\n').length, Math.ceil(text.replaceAll(' ', '').length / 32)),
        )}
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
      <Problem text={action.problem} />
      <button type="submit" class="main" disabled={action.isBusy || text.trim() === ''}>
        {verb}
      </button>
    </form>
  );
}

type SendProps = {
  readonly path: string;
  readonly accepts: readonly string[];
  readonly steps: readonly SentStep[];
};

export function Send({ path, accepts, steps }: SendProps) {
  // The form begins empty, so that one click cannot send an event that the user has not chosen.
  const [text, setText] = useState('');
  // The latest event of a type shows which fields it needs.
  const example = (type: string) =>
    JSON.stringify(steps.findLast(({ event }) => event.type === type)?.event ?? { type });
  return (
    <Sheet title="Send an event">
      <JsonForm
        label="event"
        verb="Send"
        text={text}
        placeholder='Choose an event, or write {"type": …}'
        setText={setText}
        submit={(event) => change('POST', path, event)}
      >
        <div class="row">
          {accepts.length === 0 ? <i>The current state does not accept any events.</i> : null}
          {accepts.map((type) => (
            <button key={type} type="button" class="tag" onClick={() => setText(example(type))}>
              {type}
            </button>
          ))}
        </div>
      </JsonForm>
    </Sheet>
  );
}

export function Create({ path, id }: { readonly path: string; readonly id: string }) {
  const [text, setText] = useState(JSON.stringify({ id }));
  return (
    <Sheet title="Or create it with an input">
      <JsonForm
        label="input"
        verb="Create"
        text={text}
        setText={setText}
        submit={(input) => change('PUT', path, { input })}
      />
    </Sheet>
  );
}

export function Replace({ path, actor }: { readonly path: string; readonly actor: ActorResponse }) {
  /** The actor as it was when the form was opened. A later step must not be overwritten. */
  const [base, setBase] = useState<ActorResponse | null>(null);
  const [text, setText] = useState('');
  const toggle = () => {
    setBase(base === null ? actor : null);
    setText(JSON.stringify({ value: actor.value, context: actor.context }, null, 2));
  };
  const submit = async (given: unknown) => {
    // JSON lacks refs and classes. So a context that was not edited is not sent.
    const edited = Object.entries(given ?? {}).filter(
      ([name, part]) => !isSameText(part, base?.[name as keyof ActorResponse]),
    );
    if (edited.length === 0) throw new Error('Edit the value or the context first.');
    await change('POST', `${path}/replace`, Object.fromEntries(edited), base?.index);
    setBase(null);
  };
  const tools = (
    <button type="button" onClick={toggle}>
      {base === null ? 'Edit…' : 'Cancel'}
    </button>
  );
  return (
    <Sheet title="Replace the state" tools={tools}>
      {base === null ? null : (
        <JsonForm label="state" verb="Replace" text={text} setText={setText} submit={submit}>
          <i>
            No actions run. An edited context keeps its tagged dates and maps, but loses refs and class
            instances.
          </i>
        </JsonForm>
      )}
    </Sheet>
  );
}
