import { useEffect, useMemo, useState } from 'preact/hooks';
import { Cards } from './cards.tsx';
import { Chart } from './chart.tsx';
import { whenDrawn } from './charts.ts';
import { Context, RecordText } from './context.tsx';
import { Debugger } from './debugger.tsx';
import { Events } from './events.tsx';
import { Evidence } from './evidence.tsx';
import { Throttled, useMoves } from './frames.tsx';
import { Bar } from './header.tsx';
import { NextStepPanel } from './next-steps.tsx';
import type { Player } from './player.ts';
import type { Recording } from './recording.ts';
import { readFile } from './source.ts';
import { Stage } from './stage.tsx';
import {
  chosenActor,
  FIRST_VIEW,
  hasChartOnStage,
  hasDetails,
  hasEvidence,
  type Props,
  type View,
} from './view.ts';

type AppProps = {
  readonly recording: Recording;
  readonly player: Player;
  /** Stops listening to the server, because the user has opened another trace. */
  readonly stopListening: () => void;
};

/** The page of `actorum inspect`. */
export function App({ recording, player, stopListening }: AppProps) {
  const props = usePlayback(recording, player);
  // The layout depends on the kind of run, which only its records tell.
  useMoves(
    useMemo(
      () => ({
        get version() {
          return recording.isManual ? 2 : Number(recording.picture.runsUserProtocol);
        },
      }),
      [recording],
    ),
  );
  const open = (file: File) =>
    void readFile(file, recording, () => {
      stopListening();
      props.setView({ node: null, actor: null });
    });
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: a file can also be opened with the button
    <div
      class="app"
      onDragOver={(event) => event.preventDefault()}
      onDrop={(event) => {
        event.preventDefault();
        const file = event.dataTransfer?.files[0];
        if (file !== undefined) open(file);
      }}
    >
      <Throttled player={player} class="top">
        {() => <Bar recording={recording} open={open} />}
      </Throttled>
      {recording.isManual ? <NextStepPanel {...props} /> : null}
      {recording.isManual || recording.picture.runsUserProtocol ? (
        <Debugger {...props} />
      ) : (
        <RunPage {...props} />
      )}
    </div>
  );
}

/** Lets the player run, and keeps the user's selection. */
export function usePlayback(recording: Recording, player: Player, first = FIRST_VIEW): Props {
  const [view, setWholeView] = useState<View>(first);
  useEffect(() => {
    let frame = requestAnimationFrame(function next(nowMs) {
      player.tick(nowMs);
      frame = requestAnimationFrame(next);
    });
    whenDrawn(() => {
      player.version += 1;
    });
    return () => cancelAnimationFrame(frame);
  }, [player]);
  return { recording, player, view, setView: (patch) => setWholeView((before) => ({ ...before, ...patch })) };
}

/** The cluster and the player on the first screen; charts, contexts and events below, on request. */
export function RunPage(props: Props) {
  const { recording, player } = props;
  return (
    <>
      <Stage {...props} />
      <Throttled player={player} class="cards">
        {() => (hasDetails(props) ? <Cards {...props} /> : null)}
      </Throttled>
      <Throttled player={player} class="details">
        {() => (recording.header === null || !hasDetails(props) ? null : <Details {...props} />)}
      </Throttled>
    </>
  );
}

/** One actor's chart and context, and the records. */
function Details(props: Props) {
  const { recording, player, setView } = props;
  const chosen = chosenActor(props, recording.worldAt(player.moment));
  const record = recording.recordAt(player.moment);
  const isOwn = record?.kind === 'step' && record.node === chosen.node && record.actor === chosen.name;
  return (
    <>
      {!hasChartOnStage(props) ? (
        <Chart {...chosen} setView={setView} />
      ) : hasEvidence(recording) ? (
        <div class="panel evidence">
          <Evidence {...props} />
        </div>
      ) : null}
      <div class="side">
        <Context actor={chosen.actor} changed={isOwn ? Object.keys(record.changed ?? {}) : []} />
        <RecordText record={record} />
      </div>
      <Events {...props} />
    </>
  );
}
