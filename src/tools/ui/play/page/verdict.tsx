import { formatSeconds } from '../../../../core/util/format.ts';
import { show } from '../../../histories/json.ts';
import { createDiagnosis, findFailedMs } from '../../../shrink/failure.ts';
import { headlineText } from '../../../workloads/workload.ts';
import type { Props } from './view.ts';

/** How the run ends, as soon as that is known. */
export function VerdictPanel({ game }: Props) {
  const { result, run } = game.furthest;
  if (result === null) return <Progress game={game} />;
  const { failure, verdict, traceHash } = result;
  const diagnosis = failure === null ? null : createDiagnosis(result, [], findFailedMs(run, result));
  const involved = verdict.contradictions[0]?.operations ?? [];
  const keys = new Set(involved.flatMap(({ invocation: { key } }) => (key === undefined ? [] : show(key))));
  const headlines = verdict.headlines.map((one) => `${headlineText(one)}.`);
  // Last-writer-wins may lose writes without breaking a promise.
  const isFine = verdict.headlines.every(({ kind }) => kind === 'good');
  const [appearance, title] =
    failure !== null
      ? ['bad', 'This run violates a guarantee']
      : isFine
        ? ['good', 'The cluster keeps its guarantees']
        : ['', 'How this run ends'];
  return (
    <section class="card verdict">
      <h2 class={appearance}>{title}</h2>
      <p>{(diagnosis?.summary ?? headlines).join(' ').replace('an invariant does not hold: ', '')}</p>
      {appearance === 'good' && result.options.workload === 'lin-kv' ? (
        <p class="quiet">
          This means that clients got only responses that a single computer could have given.
        </p>
      ) : null}
      {diagnosis === null ? null : <GoToFailure game={game} atMs={findFailedMs(run, result)} />}
      {diagnosis?.operations ? (
        <>
          <h3>These operations{keys.size === 1 ? ` on key ${[...keys]}` : ''} contradict each other</h3>
          <ol class="operations">
            {diagnosis.operations.map((text) => (
              <li key={text}>{text}</li>
            ))}
          </ol>
        </>
      ) : null}
      <details class="quiet">
        <summary>Evidence</summary>
        <pre>
          {[failure ?? [], verdict.anomalies.map(({ text }) => text), `trace hash ${traceHash}`]
            .flat()
            .join('\n')}
        </pre>
      </details>
    </section>
  );
}

function GoToFailure({ game, atMs }: Pick<Props, 'game'> & { readonly atMs: number }) {
  return (
    <button type="button" class="main" onClick={() => game.seek(atMs)}>
      Go to the failure at {formatSeconds(atMs, 3)}
    </button>
  );
}

/** Says why the end is not known yet. */
function Progress({ game }: Pick<Props, 'game'>) {
  const { foresight, furthest, announcedFailureMs } = game;
  if (foresight === 'none') return null;
  const reached = `${Math.floor(furthest.nowMs / 1000)} of ${furthest.options.seconds} s`;
  return (
    <section class="card">
      {announcedFailureMs === undefined ? null : (
        // The link has rounded the time to a microsecond.
        <GoToFailure game={game} atMs={announcedFailureMs + 0.0005} />
      )}
      <p class="quiet">
        {foresight === 'running'
          ? `Simulating to the end, for the verdict: ${reached} …`
          : `This run is too long to simulate ahead. Add &run=1 to the link for its verdict.`}
      </p>
    </section>
  );
}
