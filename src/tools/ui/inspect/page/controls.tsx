import { speedText, Transport, useKeys } from './playback-buttons.tsx';
import { SPEEDS } from './player.ts';
import { nextRecord } from './records.ts';
import type { Props } from './view.ts';

/** The controls of the player: play, step, jump and speed; for a running cluster also "live". */
export function Controls(props: Props) {
  const { recording, player } = props;
  useKeys({
    Home: () => player.seek(0),
    End: () => player.follow(),
  });
  return (
    <div class="row">
      <Transport
        isPaused={player.mode === 'paused'}
        news="fault or election"
        toggle={() => player.toggle()}
        step={(direction) => step(props, direction)}
        jump={(direction) => player.jump(direction)}
      />
      <output data-moment={player.moment}>
        <b>{recording.formatTime(player.ms)}</b> / {recording.formatTime(recording.endMs)}
      </output>
      <label class="quiet">
        speed{' '}
        <select
          value={String(player.pace)}
          onChange={(event) => player.setSpeed(Number(event.currentTarget.value))}
        >
          {SPEEDS.map((speed) => (
            <option key={speed} value={String(speed)}>
              {speedText(speed)}
            </option>
          ))}
        </select>
      </label>
      {recording.isLive && !recording.isSilent ? (
        <button
          type="button"
          class={`now ${player.mode === 'live' ? 'on' : 'quiet'}`}
          title="follow the run as it happens (End)"
          data-do="follow"
          onClick={() => player.follow()}
        >
          ● Live
        </button>
      ) : null}
    </div>
  );
}

/** Shows the next or the previous record that matches the filter. */
function step({ recording, player, view }: Props, direction: -1 | 1): void {
  // The list highlights the latest record that matches, so a step back begins there.
  const shown = nextRecord(recording, player.moment + 1, -1, view.filter);
  const start = direction === -1 && recording.picture.runsUserProtocol ? shown : player.moment;
  player.show(nextRecord(recording, start, direction, view.filter));
}
