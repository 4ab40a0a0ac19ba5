import { connect } from 'actorum/client';
import { createRoot } from 'react-dom/client';
import { App } from './app.tsx';
// Only the type: the code of the machine stays on the node.
import type { list } from './list.ts';
import './style.css';

const urls: string[] = (import.meta.env.VITE_ACTORUM_URLS ?? 'http://127.0.0.1:7070').split(',');
const id = new URLSearchParams(location.search).get('list') || 'ours';
const root = createRoot(document.getElementById('root') as HTMLElement);

connect(urls)
  .actor<typeof list>('list', id)
  .ref({ deadlineMs: 60_000 })
  .then(
    (actor) => {
      // The ref repeats events through an outage, but only while the page is open.
      addEventListener('beforeunload', (event) => {
        if (actor.connection.getSnapshot().pending > 0) event.preventDefault();
      });
      root.render(<App actor={actor} consoleUrl={`${urls[0]}/ui/#/actors/list/${encodeURIComponent(id)}`} />);
    },
    (error: Error) => root.render(<p role="alert">{error.message}</p>),
  );
