import type { Diagnosis } from '../../../../core/trace/format.ts';
import { formatSeconds } from '../../../../core/util/format.ts';
import { COLUMNS, LogGrid } from './log-grid.tsx';
import { entriesFrom, findUnseenEntries, logOf } from './node-status.ts';
import type { Props } from './view.ts';

/** The logs of all nodes at the current moment, and the steps that led to a failure. */
export function Evidence(props: Props) {
  const diagnosis = props.recording.world.verdict?.diagnosis;
  return (
    <>
      <Logs {...props} diagnosis={diagnosis} />
      {diagnosis?.steps.length ? <Steps {...props} steps={diagnosis.steps} /> : null}
    </>
  );
}

/** Shows the entry in dispute, or else the first conflict, or else the ends of the logs. */
function Logs({ recording, player, diagnosis }: Props & { readonly diagnosis: Diagnosis | undefined }) {
  const { nodes } = recording.worldAt(player.moment);
  const views = [...nodes.values()];
  const logs = views.flatMap((node) => logOf(node) ?? []);
  if (logs.length === 0) return null;
  const termsAt = (index: number) =>
    new Set(views.flatMap((node) => entriesFrom(node, index, 1)).map(({ term }) => term));
  // Two logs can begin to differ only where one of them begins a term.
  const conflicts = logs
    .flatMap(({ terms }) => terms.map(([index]) => index))
    .filter((index) => termsAt(index).size > 1);
  const focus = diagnosis?.index ?? Math.min(...conflicts);
  const last = Math.min(focus + COLUMNS / 2, Math.max(...logs.map(({ length }) => length)));
  const first = Math.max(1, last - COLUMNS + 1);
  const rows = [...nodes].map(([name, node]) => ({
    name,
    isDown: !node.up,
    entries: entriesFrom(node, first, COLUMNS),
    unseen: findUnseenEntries(node),
  }));
  return (
    <section>
      <h2>The log of each node</h2>
      <LogGrid
        rows={rows}
        first={first}
        dispute={diagnosis && player.ms >= diagnosis.t ? diagnosis : undefined}
      />
    </section>
  );
}

function Steps({ player, steps }: Props & Pick<Diagnosis, 'steps'>) {
  return (
    <section>
      <h2>The steps that led to the failure</h2>
      <ol class="notes">
        {steps.map(({ t, text }, place) => (
          <li key={place} class={t > player.ms ? 'quiet' : ''}>
            <button type="button" class="quiet" title="go to this moment" onClick={() => player.seek(t)}>
              {formatSeconds(t, 3)}
            </button>
            {text}
          </li>
        ))}
      </ol>
    </section>
  );
}
