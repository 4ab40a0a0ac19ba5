import { render } from 'preact';
import { Subscription } from 'rxjs';
import { App } from './app.tsx';
import { Player } from './player.ts';
import { Recording } from './recording.ts';
import { listenTo, readEmbedded } from './source.ts';

const recording = new Recording();
// `run.html#t=4.2` opens a recorded run at 4.2 s.
const seconds = /^#t=([\d.]+)$/.exec(location.hash)?.[1];
const player = new Player(recording, seconds === undefined ? null : Number(seconds) * 1000);
const embedded = document.getElementById('trace')?.textContent ?? '';
const listening = new Subscription();
if (embedded.trim() !== '') readEmbedded(embedded, recording);
else if (location.protocol.startsWith('http'))
  listening.add(listenTo((signal) => fetch('events', { signal }), recording));

const root = document.getElementById('root');
if (root !== null)
  render(<App recording={recording} player={player} stopListening={() => listening.unsubscribe()} />, root);
