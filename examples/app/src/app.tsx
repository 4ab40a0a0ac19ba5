import { useSelector } from '@xstate/react';
import type { ClusterActorRef } from 'actorum/client';
import { useEffect, useState, useSyncExternalStore } from 'react';
import type { list } from './list.ts';

type Props = { actor: ClusterActorRef<typeof list> };

export function App({ actor, consoleUrl }: Props & { consoleUrl: string }) {
  // `useSelector` throws while an actor has failed. This shows the list again when it is repaired.
  const status = useSyncExternalStore(
    (notify) => actor.subscribe(notify).unsubscribe,
    () => actor.getSnapshot().status,
  );
  return (
    <>
      <h1>To do: {actor.id}</h1>
      {status === 'active' ? (
        <List actor={actor} />
      ) : (
        <p role="alert">
          {status === 'error' ? 'This list has failed. Repair it in the console.' : 'This list was deleted.'}
        </p>
      )}
      <footer>
        <Connection actor={actor} />
        <a href={consoleUrl} target="_blank" rel="noreferrer">
          Console
        </a>
      </footer>
    </>
  );
}

function List({ actor }: Props) {
  const items = useSelector(actor, (snapshot) => snapshot.context.items);
  const isFinished = useSelector(actor, (snapshot) => snapshot.matches('finished'));
  const isPaused = useSelector(actor, (snapshot) => snapshot.isPaused);
  const [text, setText] = useState('');
  const [problem, setProblem] = useState('');
  useEffect(() => {
    const subscription = actor.onRefused(({ event, error }) => {
      setProblem(error.message);
      if (event.type === 'ADD') setText((typed) => typed || event.text);
    });
    return subscription.unsubscribe;
  }, [actor]);
  // The notice about a pause replaces the refusal of an event that has crossed it.
  if (isPaused && problem !== '') setProblem('');
  return (
    <fieldset disabled={isPaused}>
      {isPaused && <p role="alert">This list is paused. Resume it in the console.</p>}
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (text.trim() !== '') actor.send({ type: 'ADD', text });
          setText('');
          setProblem('');
        }}
      >
        <input
          aria-label="New item"
          placeholder="What needs doing?"
          value={text}
          onChange={(event) => setText(event.target.value)}
        />
        <button type="submit">Add</button>
      </form>
      {problem && <p role="alert">{problem}</p>}
      <ul>
        {items.map(({ id, text, done }) => (
          <li key={id}>
            <label>
              <input
                type="checkbox"
                checked={done}
                onChange={() => actor.send({ type: 'MARK', id, done: !done })}
              />
              <span>{text}</span>
            </label>
            <button
              type="button"
              aria-label={`Remove ${text}`}
              // The second click of a double click would hit the next item, which has moved up.
              onClick={(event) => event.detail <= 1 && actor.send({ type: 'REMOVE', id })}
            >
              ×
            </button>
          </li>
        ))}
      </ul>
      {isFinished && <p>All done. The list clears itself in 14 days.</p>}
    </fieldset>
  );
}

function Connection({ actor }: Props) {
  const { status, pending } = useSelector(actor.connection, (connection) => connection);
  return (
    <span role="status">
      {status === 'reconnecting' && 'Reconnecting. '}
      {pending === 0 ? 'Saved' : `Changes to save: ${pending}`}
    </span>
  );
}
