import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { fromJson } from '../../../machines/util/index.ts';
import { messageOf } from '../../core/util/index.ts';
import { change, isUnsettled, useAction } from './changes.ts';
import { localTimeText, nowMs } from './clock.ts';
import { isSameText } from './history.ts';
import { parseTyped, toBody } from './kinds.ts';
import { ActionProblem, ChangeButton, Sheet } from './parts.tsx';
import type { ActorResponse, SentStep } from './responses.ts';

/** The forms that change an actor. */

/** An actor: the path of its requests, and its type and id for people. */
export type Target = { readonly path: string; readonly name: string };

/** The props of a part that shows or changes an existing actor. */
export type TargetProps = { readonly target: Target; readonly actor: ActorResponse };

type FormProps = {
  readonly label: string;
  readonly verb: string;
  readonly text: string;
  readonly placeholder?: string;
  readonly setText: (text: string) => void;
  /** Gets the text as it was typed, if it is JSON. Returns a confirmation. */
  readonly submit: (text: string) => Promise<string>;
  /** Empties the form after a success, and after an unknown outcome, which must be retried and not submitted anew. */
  readonly reset: () => void;
  /** What to do if another client has changed the data meanwhile. */
  readonly conflict?: string;
  readonly children?: ComponentChildren;
};

export function JsonForm(props: FormProps) {
  const { label, verb, text, placeholder, setText, submit, reset, conflict, children } = props;
  const action = useAction();
  const checkText = () => {
    try {
      fromJson(text);
    } catch (error) {
      throw new Error(`The ${label} must be JSON: ${messageOf(error)}`);
    }
  };
  return (
    <form
      class="form"
      onSubmit={(event) => {
        event.preventDefault();
        void action.run(async (tell) => {
          checkText();
          try {
            tell(await submit(text));
            reset();
          } catch (error) {
            if (isUnsettled(error)) reset();
            throw error;
          }
        }, conflict);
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
      <ActionProblem action={action} />
      <div class="row">
        <ChangeButton type="submit" class="main" disabled={action.isBusy || text.trim() === ''}>
          {verb}
        </ChangeButton>
        <span class="quiet" role="status">
          {action.note}
        </span>
      </div>
    </form>
  );
}

type SendProps = {
  readonly target: Target;
  readonly accepts: readonly string[];
  readonly steps: readonly SentStep[];
};

export function Send({ target: { path, name }, accepts, steps }: SendProps) {
  // The form begins empty, so that one click cannot send an event that the user has not chosen.
  const [draft, setDraft] = useState({ text: '' });
  const setText = (text: string) => setDraft({ text });
  // The latest event of a type shows which fields it needs.
  const example = (type: string) =>
    JSON.stringify(steps.findLast(({ event }) => event.type === type)?.event ?? { type });
  const send = async (typed: string) => {
    const { event, type = event?.type } = (fromJson(typed) ?? {}) as {
      type?: string;
      event?: { type: string };
    };
    await change(`Send ${type} to ${name}`, 'POST', path, toBody(typed));
    return `Sent ${type} at ${localTimeText(nowMs())}.`;
  };
  // Meanwhile, the user may have chosen the next event, even an equal one.
  const reset = () => setDraft((current) => (current === draft ? { text: '' } : current));
  return (
    <Sheet title="Send an event">
      <JsonForm
        label="event"
        verb="Send"
        text={draft.text}
        placeholder='Choose an event, or write {"type": …}'
        setText={setText}
        submit={send}
        reset={reset}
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

export function Create({ target: { path, name }, id }: { readonly target: Target; readonly id: string }) {
  const [text, setText] = useState(JSON.stringify({ id }));
  return (
    <Sheet title="Or create it with an input">
      <JsonForm
        label="input"
        verb="Create"
        text={text}
        setText={setText}
        submit={(input) =>
          change(`Create ${name}`, 'PUT', path, toBody(`{"input":${input}}`)).then(() => 'Created.')
        }
        reset={() => setText('')}
      />
    </Sheet>
  );
}

export function Replace({ target, actor }: TargetProps) {
  /** The actor as it was when the form was opened. A later change of its state must not be overwritten. */
  const [base, setBase] = useState<ActorResponse | null>(null);
  const [text, setText] = useState('');
  const toggle = () => {
    setBase(base === null ? actor : null);
    setText(
      JSON.stringify({ value: actor.value, context: actor.redacted ? undefined : actor.context }, null, 2),
    );
  };
  const submit = async (typed: string) => {
    const { value, print } = parseTyped(typed);
    const edited = Object.entries(value ?? {}).filter(
      ([name, part]) => print(part) !== JSON.stringify(base?.[name as keyof ActorResponse]),
    );
    if (edited.length === 0)
      throw new Error(`Edit the value${base?.redacted ? '' : ' or the context'} first.`);
    // A step such as a pause leaves the state as it was.
    const isCurrent = isSameText([actor.value, actor.context], [base?.value, base?.context]);
    const body = toBody(print(Object.fromEntries(edited)));
    const index = isCurrent ? actor.index : base?.index;
    await change(`Replace the state of ${target.name}`, 'POST', `${target.path}/replace`, body, index);
    return 'Replaced.';
  };
  const tools = <ChangeButton onClick={toggle}>{base === null ? 'Edit…' : 'Cancel'}</ChangeButton>;
  return (
    <Sheet title="Replace the state" tools={tools}>
      {base === null ? null : (
        <JsonForm
          label="state"
          verb="Replace"
          text={text}
          setText={setText}
          submit={submit}
          reset={() => setBase(null)}
          conflict="The actor has changed since you opened this form, so nothing was replaced. Press Cancel, and then Edit… to start from its new state."
        >
          <i>
            No actions run.{' '}
            {base.redacted
              ? 'Parts of this actor are hidden from you, so you can replace only its value.'
              : 'Write a date as {"$Date": "2026-03-02"}, a Temporal value as {"$Temporal.PlainDate": "2026-03-02"}, and a map as {"$Map": [["a", 1]]}. Refs and class instances stay unless you edit them. An edited instance keeps its class only if it is stored by its fields, and has the same ones.'}
          </i>
        </JsonForm>
      )}
    </Sheet>
  );
}
