import { isProtocolActor } from '../../../../core/trace/format.ts';
import { actorAfter, type TraceWorld } from '../../../../core/trace/world.ts';
import { Chart } from './chart.tsx';
import { drawingOf, sizeOf } from './charts.ts';
import { Controls } from './controls.tsx';
import { Diagram } from './diagram.tsx';
import { Events } from './events.tsx';
import { Evidence } from './evidence.tsx';
import { Throttled, useMoves } from './frames.tsx';
import { headlineOf } from './headline.ts';
import { NodeContexts } from './node-contexts.tsx';
import { Timeline } from './timeline.tsx';
import { chosenActor, type Props } from './view.ts';

/** The text of a smaller chart would be hard to read, so a chart that does not fit scrolls. */
const SCALES = [0.82, 1.15] as const;
/** Beside the list of next steps, a chart has less room. */
const MANUAL_SCALES = [0.72, 1.15] as const;
/** A higher drawing, in pixels, stands beside the nodes and not above them. */
const MAX_FLAT_HEIGHT = 400;

/** The page for a user's protocol: a chart, the steps and all contexts on the first screen, and the messages below. */
export function Debugger(props: Props) {
  const { player } = props;
  return (
    <>
      <PlayerBar {...props} />
      <Throttled player={player} class="debugger">
        {() => <Panels {...props} />}
      </Throttled>
      <div class="stage traffic">
        <Throttled player={player} class="diagram">
          {() => <Diagram {...props} />}
        </Throttled>
        <Throttled player={player} class="evidence">
          {() => <Evidence {...props} />}
        </Throttled>
      </div>
    </>
  );
}

function PlayerBar(props: Props) {
  const { recording, player } = props;
  useMoves(player);
  return (
    <section class="stage player">
      <div>
        <Controls {...props} />
        <p class="quiet">{headlineOf(recording.worldAt(player.moment))}</p>
      </div>
      <Timeline {...props} />
    </section>
  );
}

function Panels(props: Props) {
  const { recording, player, view, setView } = props;
  const world = recording.worldAt(player.moment);
  const selected = chosenActor(props, world);
  // During playback, the chart would change several times a second.
  const followsSteps = view.node === null && (player.mode === 'paused' || selected.actor === undefined);
  const chosen = (followsSteps && findLatestActor(props, world)) || selected;
  // The layout fits the largest chart, so that it stays the same from step to step.
  const sizes = Object.entries(recording.world.charts).map(([chart, definition]) =>
    sizeOf(drawingOf(chart, definition)?.svg ?? ''),
  );
  const width = Math.max(0, ...sizes.map(([wide]) => wide));
  const height = Math.max(0, ...sizes.map(([, high]) => high));
  const scales = recording.isManual ? MANUAL_SCALES : SCALES;
  const style = { '--chart-width': `${scales[0] * width}px`, '--chart-height': `${scales[0] * height}px` };
  return (
    <div class={height > MAX_FLAT_HEIGHT ? 'tall' : ''} style={style}>
      <Chart {...chosen} setView={setView} scales={scales}>
        {view.node === null ? null : (
          <button type="button" onClick={() => setView({ node: null, actor: null })}>
            Follow the steps
          </button>
        )}
      </Chart>
      <Events {...props} />
      <NodeContexts {...props} chosen={chosen} />
    </div>
  );
}

/** The actor that has taken the latest step at a running node. A child is still shown at the step that ends it. */
function findLatestActor({ recording, player }: Props, world: TraceWorld) {
  for (let at = player.moment; at > recording.before; at -= 1) {
    const record = recording.recordAt(at);
    if (record?.kind !== 'step' || !isProtocolActor(record.actor)) continue;
    const { node, actor: name } = record;
    if (at < player.moment && !world.nodes.get(node)?.actors.has(name)) continue;
    const before = recording
      .worldAt(at - 1)
      .nodes.get(node)
      ?.actors.get(name);
    return { world, node, name, actor: actorAfter(record, before) };
  }
  return null;
}
