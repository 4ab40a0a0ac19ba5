import { type ClusterActorRef, connect } from 'actorum/client';
import { createRoot } from 'react-dom/client';
import { App } from './app.tsx';
// Only the type: the code of the machine stays on the node.
import type { list } from './list.ts';
import './style.css';

const urls: string[] = (import.meta.env.VITE_ACTORUM_URLS ?? 'http://127.0.0.1:7070').split(',');
const id = new URLSearchParams(location.search).get('list') || 'ours';
const root = createRoot(document.getElementById('root') as HTMLElement);

const handle = connect(urls).actor<typeof list>('list', id);

function show(actor: ClusterActorRef<typeof list>) {
  // The ref repeats events through an outage, but only while the page is open.
  addEventListener('beforeunload', (event) => {
    if (actor.connection.getSnapshot().pending > 0) event.preventDefault();
  });
  // A ref ends when its list is deleted.
  actor.subscribe({ complete: showWhenCreated });
  root.render(<App actor={actor} consoleUrl={`${urls[0]}/ui/#/actors/list/${encodeURIComponent(id)}`} />);
}

/** Asks each second whether another window has created the list again. */
function showWhenCreated() {
  setTimeout(() => handle.ref({ create: false }).then(show, showWhenCreated), 1000);
}

handle
  .ref({ deadlineMs: 60_000 })
  .then(show, (error: Error) => root.render(<p role="alert">{error.message}</p>));
