import { formatSeconds } from '../../../../core/util/format.ts';
import { flightsAt } from './arrows.ts';
import { Chart } from './chart.tsx';
import { ClusterPicture } from './cluster.tsx';
import { Controls } from './controls.tsx';
import { Diagram } from './diagram.tsx';
import { Evidence } from './evidence.tsx';
import { Throttled, useMoves } from './frames.tsx';
import { headlineOf } from './headline.ts';
import { stateText } from './labels.ts';
import { Overview } from './overview.tsx';
import type { Picture } from './picture.ts';
import { Timeline } from './timeline.tsx';
import {
  chosenActor,
  hasChartOnStage,
  hasDetails,
  hasEvidence,
  hasUserCharts,
  isRaft,
  type Props,
} from './view.ts';

/** A message is visible for at least this share of the player's period, so that the viewer can follow it. */
const MIN_VISIBLE_SHARE = 0.15;

/**
 * The first screen: the state of the cluster in a sentence and a picture, and the controls of the player.
 */
export function Stage(props: Props) {
  const { recording, player, view, setView } = props;
  useMoves(player);
  const { picture } = recording;
  const world = recording.worldAt(player.moment);
  if (recording.header === null) return <Welcome />;
  // There is space for three pictures.
  const isFull = hasChartOnStage(props) && hasDetails(props);
  return (
    <section class="stage">
      <div class="headline">
        <button
          type="button"
          aria-expanded={hasDetails(props)}
          onClick={() => setView({ wantsDetails: !hasDetails(props) })}
        >
          {hasDetails(props) ? 'Hide details' : 'Show details'}
        </button>
        <h2>{headlineOf(world)}</h2>
        <p class="quiet">{latestNews(picture, player.ms)}</p>
      </div>
      <div class="pictures">
        <ClusterPicture
          world={world}
          nodes={picture.nodes}
          flights={flightsAt(picture, player.ms, MIN_VISIBLE_SHARE * player.spanMs)}
          chosen={view.node}
          choose={(node) => setView({ node, actor: null, wantsDetails: true })}
        />
        {hasChartOnStage(props) ? (
          <Throttled player={player} class="picture">
            {() => <Chart {...chosenActor(props, recording.worldAt(player.moment))} setView={setView} />}
          </Throttled>
        ) : null}
        {hasDetails(props) ? (
          <Throttled player={player} class="diagram">
            {() => <Diagram {...props} />}
          </Throttled>
        ) : null}
        {isRaft(recording) && !hasUserCharts(recording) && !hasDetails(props) ? (
          <Throttled player={player} class="roles">
            {() => <Roles {...props} />}
          </Throttled>
        ) : null}
        {hasEvidence(recording) && !isFull ? (
          <Throttled player={player} class="evidence">
            {() => <Evidence {...props} />}
          </Throttled>
        ) : null}
      </div>
      <Legend {...props} />
      <div class="player">
        <Controls {...props} />
        <Timeline {...props} />
      </div>
    </section>
  );
}

/** The overview of the raft chart for the chosen node. */
function Roles(props: Props) {
  const { world, node } = chosenActor(props, props.recording.worldAt(props.player.moment));
  const raft = world.nodes.get(node)?.actors.get('raft');
  const { state = '', from = '', event = '' } = raft ?? {};
  return (
    <>
      <h2>
        The chart of {node}{' '}
        <span class="quiet">{raft === undefined ? 'not running' : stateText('raft', state)}</span>
      </h2>
      <Overview state={state} from={from} event={event} />
    </>
  );
}

function latestNews({ news }: Picture, ms: number): string {
  const latest = news.findLast(({ t }) => t <= ms);
  if (latest === undefined) return '';
  return `${formatSeconds(ms - latest.t, 2)} ago: ${latest.text}`;
}

function Welcome() {
  return (
    <div class="welcome">
      <h1>Nothing is running yet</h1>
      <p class="quiet">
        Open a trace, a file that <code>npx actorum sim --trace run.jsonl</code>, <code>test</code> or{' '}
        <code>node</code> has written.
      </p>
    </div>
  );
}

/** The colours of messages, and the choice of heartbeats in the diagram. */
function Legend(props: Props) {
  const { picture } = props.recording;
  const { filter } = props.view;
  const families = [...picture.families];
  // Alone, this entry would look like a status.
  if (families.length > 0) families.push('lost');
  return (
    <div class="legend row quiet">
      {families.map((name) => (
        <span key={name}>
          <i style={{ background: `var(--${name})` }} />
          {name}
        </span>
      ))}
      <span class="grow" />
      {hasDetails(props) && picture.families.has('append') ? (
        <label>
          <input
            type="checkbox"
            checked={filter.all}
            onChange={() => props.setView({ filter: { ...filter, all: !filter.all } })}
          />{' '}
          heartbeats
        </label>
      ) : null}
    </div>
  );
}
