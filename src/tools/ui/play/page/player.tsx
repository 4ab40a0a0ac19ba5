import { formatSeconds } from '../../../../core/util/format.ts';
import { speedText, Transport } from '../../inspect/page/playback-buttons.tsx';
import type { Props } from './view.ts';

const SPEEDS = [0, 0.01, 0.02, 0.1, 0.25, 1, 10, 100];
/** The strip of a run whose end is not known grows in steps of this length. */
const GROWTH_MS = 3000;
/** The most marks of each kind on the strip. */
const MAX_MARKS = 300;

/** The controls of time, and the whole run as a strip: its leaders and its faults. */
export function Player({ game }: Props) {
  const { session, furthest } = game;
  const knownMs = Math.max(furthest.nowMs, session.nowMs);
  const endMs = furthest.run.isOver ? Math.ceil(knownMs) : (Math.floor(knownMs / GROWTH_MS) + 1) * GROWTH_MS;
  const span = (fromMs: number, toMs: number) => ({
    left: `${(100 * fromMs) / endMs}%`,
    width: `${(100 * (toMs - fromMs)) / endMs}%`,
  });
  const leaderTerms = furthest.leaderTerms.slice(-MAX_MARKS);
  const setSpeed = (text: string) => {
    game.speed = text === 'null' ? null : Number(text);
    if (game.speed === 0) game.pause();
  };
  return (
    <div class="player">
      <div class="row">
        <Transport
          isPaused={!game.isPlaying}
          news="event"
          toggle={() => game.toggle()}
          step={(direction) => game.step(direction, true)}
          jump={(direction) => game.step(direction, false)}
        />
        <span class="now grow">
          {formatSeconds(game.shownMs, 3)}
          {game.soughtMs === null ? '' : ' …'}
        </span>
        <select
          aria-label="speed"
          value={String(game.speed)}
          onChange={({ currentTarget }) => setSpeed(currentTarget.value)}
        >
          <option value="null">slow motion</option>
          {SPEEDS.map((speed) => (
            <option key={speed} value={String(speed)}>
              {speed === 0 ? 'frozen' : speedText(speed)}
            </option>
          ))}
        </select>
      </div>
      <div class="strip">
        <div aria-hidden="true">
          <i class="known" style={span(0, knownMs)} />
          {leaderTerms.map(({ node, fromMs }, at) =>
            node === null ? null : (
              <i key={at} class="leader-term" style={span(fromMs, leaderTerms[at + 1]?.fromMs ?? knownMs)}>
                {node} leads
              </i>
            ),
          )}
          {furthest.run.cluster.faults.bands.slice(-MAX_MARKS).map(({ fromMs, toMs }, at) => (
            <i key={`fault ${at}`} class="fault" style={span(fromMs, toMs ?? knownMs)} />
          ))}
        </div>
        <input
          type="range"
          aria-label="time"
          aria-valuetext={formatSeconds(game.shownMs, 3)}
          max={furthest.run.isOver ? endMs : endMs - 1}
          value={Math.min(endMs, game.soughtMs ?? session.nowMs)}
          onPointerDown={() => game.pause()}
          onInput={({ currentTarget }) => game.seek(currentTarget.valueAsNumber)}
        />
      </div>
    </div>
  );
}
