import { useState } from 'preact/hooks';
import { BUGS } from '../../../simulator/planted-bugs.ts';
import { useMoves } from '../../inspect/page/frames.tsx';
import { headlineOf } from '../../inspect/page/headline.ts';
import { useKeys } from '../../inspect/page/playback-buttons.tsx';
import type { Game } from '../game.ts';
import { STORIES } from '../stories/index.ts';
import { Actions } from './actions.tsx';
import { Board } from './board.tsx';
import { Dialog } from './dialog.tsx';
import { Guide } from './guide.tsx';
import { Inside, Logs, Notes } from './inside.tsx';
import { Player } from './player.tsx';
import { VerdictPanel } from './verdict.tsx';
import { chosenHost, type PlayerView, type Props, worldOf } from './view.ts';

/** The page: the cluster with its controls, and beside it the guide and the details. */
export function App({ game }: { readonly game: Game }) {
  const [view, setWholeView] = useState<PlayerView>({ chosen: null, dialog: null });
  const setView = (patch: Partial<PlayerView>) => setWholeView((before) => ({ ...before, ...patch }));
  const props = { game, view, setView };
  useKeys({ Escape: () => setView({ chosen: null }) });
  const current = game.reading?.story;
  const share = () => {
    game.pause();
    setView({ dialog: 'share' });
  };
  return (
    <div class={`game ${current ? 'reading' : ''}`}>
      <header>
        <h1>
          Actorum <span class="quiet">play</span>
        </h1>
        <nav aria-label="stories">
          <Home isCurrent={current === undefined} />
          {STORIES.map((story, at) => (
            <a
              key={story.id}
              href={`#story=${story.id}`}
              aria-label={`${at + 1} ${story.name}`}
              title={story.title}
              aria-current={story === current}
            >
              <b>{at + 1}</b> <span>{story.name}</span>
            </a>
          ))}
        </nav>
        <button type="button" onClick={share}>
          Share
        </button>
      </header>
      {current ? null : (
        <p class="narrow pitch">
          These computers must agree on every write. Try to break that, or{' '}
          <a href={`#story=${STORIES[0]?.id}`}>take the tour of six stories</a>.
        </p>
      )}
      <Stage {...props} />
      <Side {...props} />
      {view.dialog === null ? null : <Dialog {...props} />}
    </div>
  );
}

function Home({ isCurrent }: { readonly isCurrent: boolean }) {
  return (
    // biome-ignore lint/a11y/useValidAnchor: the empty fragment is the address of the playground
    <a href="#" aria-current={isCurrent}>
      Free play
    </a>
  );
}

/** The least time between two updates of the nodes, texts and buttons. Messages and timers move in every frame. */
const STAGE_INTERVAL_MS = 80;

function Stage(props: Props) {
  const { game } = props;
  useMoves(game, STAGE_INTERVAL_MS);
  const { bug } = game.session.options;
  const isFast = game.isPlaying && (game.speed ?? 0) > 1;
  return (
    <main class="stage">
      <div class="headline">
        <h2 aria-live={isFast ? 'off' : 'polite'}>{headlineOf(worldOf(game.session))}</h2>
        {bug === undefined ? null : <p class="bad">Planted bug: {BUGS[bug].text}.</p>}
      </div>
      <Board {...props} />
      <Actions {...props} />
      <Player {...props} />
    </main>
  );
}

const SIDE_INTERVAL_MS = 200;

/** It is updated also while it is out of sight, because a screen reader may read it. */
function Side(props: Props) {
  useMoves(props.game, SIDE_INTERVAL_MS);
  return (
    <aside>
      <div class="guide">
        <Guide {...props} />
      </div>
      <div class="details">
        <Details {...props} />
      </div>
    </aside>
  );
}

function Details(props: Props) {
  const host = chosenHost(props);
  return (
    <>
      <VerdictPanel {...props} />
      {host === undefined ? null : <Inside {...props} host={host} />}
      {host === undefined ? <Logs {...props} hosts={props.game.session.hosts} /> : null}
      <section class="card">
        <h3>{host?.raft ? `What ${host.name} did, and why` : 'What just happened'}</h3>
        <Notes
          {...props}
          notes={props.game.session.notes
            .filter(({ node }) => !host?.raft || node === host.name)
            .slice(-6)
            .reverse()}
        />
      </section>
    </>
  );
}

/** The page for a link with a mistake. */
export function InvalidLinkPage({ text }: { readonly text: string }) {
  return (
    <main class="card refusal">
      <h1>This link cannot be played</h1>
      <p role="alert">{text}</p>
      <Home isCurrent={false} />
    </main>
  );
}
