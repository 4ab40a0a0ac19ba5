import { useEffect, useRef } from 'preact/hooks';
import { describeOptions } from '../../../simulator/report.ts';
import type { Reading } from '../game.ts';
import { STORIES } from '../stories/index.ts';
import type { Props } from './view.ts';

const MISSED = 'This attempt can no longer answer the question. Press Again to start again.';

/** The text beside the picture: a scene of a story, or what the player can do. */
export function Guide(props: Props) {
  const { game } = props;
  if (game.reading !== null) return <Scene {...props} reading={game.reading} />;
  const { options } = game.session;
  // A click does what the button says, even if the game has moved on since it was drawn.
  const { takesMoves } = game;
  const isPlayground = options.opsPerSecond === 0;
  return (
    <section class="card">
      <h2>{isPlayground ? 'Try to break it' : `A replay of seed ${options.seed}`}</h2>
      {isPlayground ? (
        <p>
          These computers must agree on what the client in the middle writes. They elect a leader, which
          copies each write to the others. This is Raft, with Actorum's real code.
        </p>
      ) : (
        <p class="quiet">
          {describeOptions(options)
            .replace(/^.*?: /, '')
            .replace(/,(?=[a-z])/g, ', ')}
        </p>
      )}
      {game.furthest.result?.failure ? null : (
        <ul class="ways">
          <li>
            <b>Select a node</b> to kill it or look inside.
          </li>
          <li>
            <b>Drag across a link</b> to cut it.
          </li>
          <li>
            <b>Catch a message</b> to drop it.
          </li>
          <li>
            <b>Rewind the timeline</b> for another future.
          </li>
        </ul>
      )}
      {isPlayground ? (
        <p class="quiet key">
          Small dots are heartbeats. The ring of a node is its timer: when it runs out, the node asks for
          votes. Each election begins a new <b>term</b>. Red bars on the timeline are faults. The cluster is
          broken if a client gets a wrong response, or if it does not recover after repairs.
        </p>
      ) : null}
      {isPlayground && game.isAborted ? (
        <p>The failure has ended this run. Play on undoes the last move.</p>
      ) : null}
      {isPlayground ? (
        <div class="row">
          <a class="main" href={`#story=${STORIES[0]?.id}`}>
            Start the tour
          </a>
          <button type="button" onClick={() => (takesMoves ? game.finish() : game.prolong())}>
            {takesMoves ? 'Did I break it?' : 'Play on'}
          </button>
          <a href="#seed=210&workload=lin-kv&nodes=5&time-limit=3&nemesis=partition@1&bug=blind-vote&run=1">
            See a bug
          </a>
        </div>
      ) : null}
    </section>
  );
}

function Scene({ game, setView, reading }: Props & { readonly reading: Reading }) {
  const { story, clips, index, status } = reading;
  const isSolved = status === 'solved';
  const { question } = story;
  const scene = story.scenes[index];
  const following = STORIES[STORIES.indexOf(story) + 1];
  const card = useRef<HTMLElement>(null);
  // On a phone, the reader has scrolled to the buttons.
  useEffect(() => {
    if (isSolved) card.current?.scrollIntoView({ block: 'nearest' });
  }, [isSolved]);
  const go = (to: number, ...moves: readonly string[]) => {
    game.read(story, to);
    game.play(...moves);
    setView({ chosen: null });
  };
  const shareOf = (at: number) => {
    const { fromMs = 0, toMs = 0 } = clips[at] ?? {};
    return at < index || isSolved ? 1 : at > index ? 0 : (game.session.nowMs - fromMs) / (toMs - fromMs);
  };
  return (
    <section class="card scene" ref={card}>
      <h2>{story.title}</h2>
      <div class="parts" role="img" aria-label={`part ${index + 1} of ${clips.length}`}>
        {clips.map((_, at) => (
          <i key={at} style={{ '--done': `${100 * shareOf(at)}%` }} />
        ))}
      </div>
      <div class="told" aria-live="polite">
        {scene ? (
          <p>{scene.text}</p>
        ) : (
          <p>
            <b>Your turn.</b> {question.text}
          </p>
        )}
        {scene ? null : (
          <p class={{ open: 'quiet', missed: 'bad', solved: 'answer' }[status]}>
            {{ open: question.hint, missed: MISSED, solved: question.answer }[status]}
          </p>
        )}
      </div>
      <div class="row">
        <button type="button" disabled={index === 0} onClick={() => go(index - 1)}>
          Back
        </button>
        <button type="button" class={status === 'missed' ? 'main' : ''} onClick={() => go(index)}>
          Again
        </button>
        <span class="grow" />
        {isSolved ? (
          <a class="main" href={following ? `#story=${following.id}` : '#'}>
            {following ? 'Next story' : 'Free play'}
          </a>
        ) : (
          <button
            type="button"
            class={scene && !game.isPlaying ? 'main' : ''}
            onClick={() => (scene ? go(index + 1) : go(index, ...question.solution))}
          >
            {scene ? 'Next' : 'Show me'}
          </button>
        )}
      </div>
    </section>
  );
}
