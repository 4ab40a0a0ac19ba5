import { useState } from 'preact/hooks';
import { Cards } from './cards.tsx';
import { Chart } from './chart.tsx';
import { Context, RecordText } from './context.tsx';
import { Events } from './events.tsx';
import { Throttled } from './frames.tsx';
import { Bar } from './header.tsx';
import type { Player } from './player.ts';
import type { Recording } from './recording.ts';
import { readFile } from './source.ts';
import { Stage } from './stage.tsx';
import { chosenActor, FIRST_VIEW, hasDetails, hasUserCharts, type Props, type View } from './view.ts';

type AppProps = {
  readonly recording: Recording;
  readonly player: Player;
  /** Stops listening to the server, because the user has opened another trace. */
  readonly stopListening: () => void;
};

/** The page: the cluster and the player on the first screen; charts, contexts and events below, on request. */
export function App({ recording, player, stopListening }: AppProps) {
  const [view, setWholeView] = useState<View>(FIRST_VIEW);
  const setView = (patch: Partial<View>) => setWholeView((before) => ({ ...before, ...patch }));
  const open = (file: File) => {
    stopListening();
    setView({ node: null, actor: null });
    void readFile(file, recording);
  };
  const props = { recording, player, view, setView };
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
      <Stage {...props} />
      <Throttled player={player} class="cards">
        {() => (hasDetails(props) ? <Cards {...props} /> : null)}
      </Throttled>
      <Throttled player={player} class="details">
        {() => (recording.header === null || !hasDetails(props) ? null : <Details {...props} />)}
      </Throttled>
    </div>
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
      {hasUserCharts(recording) ? null : <Chart {...chosen} setView={setView} />}
      <div class="side">
        <Context actor={chosen.actor} changed={isOwn ? Object.keys(record.changed ?? {}) : []} />
        <RecordText record={record} />
      </div>
      <Events {...props} />
    </>
  );
}
