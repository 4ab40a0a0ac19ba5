import { render } from 'preact';
import { Subscription } from 'rxjs';
import { ActorRecorder, actorsHeader } from '../../../trace/xstate-actors.ts';
import { App } from './app.tsx';
import { Player } from './player.ts';
import { Recording } from './recording.ts';
import { LineReader, listenTo, readEmbedded } from './source.ts';

const recording = new Recording();
// `run.html#t=4.2` opens a recorded run at 4.2 s.
const seconds = /^#t=([\d.]+)$/.exec(location.hash)?.[1];
const player = new Player(recording, seconds === undefined ? null : Number(seconds) * 1000);
const embedded = document.getElementById('trace')?.textContent ?? '';
const listening = new Subscription();
if (embedded.trim() !== '') readEmbedded(embedded, recording);
else if (location.protocol.startsWith('http'))
  listening.add(listenTo((signal) => fetch('events', { signal }), recording));
const other = window.opener ?? (parent === window ? null : parent);
if (other !== null) hearWindow(other, recording, () => listening.unsubscribe());

const root = document.getElementById('root');
if (root !== null)
  render(<App recording={recording} player={player} stopListening={() => listening.unsubscribe()} />, root);

/**
 * Receives messages from the window that has opened this page: from `actorum/inspect`, or from the inspector of
 * `@statelyai/inspect`, which waits for our first message.
 * @param stopListening called before the first of its messages, so that the server does not begin another recording
 */
function hearWindow(other: Window, recording: Recording, stopListening: () => void): void {
  const reader = new LineReader(recording, 'live');
  let recorder: ActorRecorder | null = null;
  addEventListener('message', ({ source, data }: MessageEvent<{ type?: unknown; text?: unknown }>) => {
    if (source !== other) return;
    if (data?.type === 'actorum.lines') return reader.push(String(data.text));
    if (typeof data?.type !== 'string' || !data.type.startsWith('@xstate.')) return;
    if (recorder === null) {
      stopListening();
      recording.begin({ ...actorsHeader(), isLive: true });
      recorder = new ActorRecorder((record) => {
        recording.append(record);
        return true;
      });
    }
    recorder.takeStately(JSON.stringify(data));
  });
  other.postMessage({ type: '@statelyai.connected' }, '*');
}
