import { linkOf } from '../../../testing/simulator/read-options.ts';
import { headlineText } from '../../../testing/workloads/workload.ts';
import { pathOf } from '../../inspect/page/ring.tsx';
import { type BranchPoint, type Explanation, FUTURES } from '../explain.ts';
import { CURVE_TEXT, faultsText, findingsOf } from '../explanation-text.ts';
import { propertyOf, virtualTimeText } from '../labels.ts';
import { Notes } from './inside.tsx';
import type { Props } from './view.ts';

/** How the run ends, as soon as that is known; and for a failure, its explanation. */
export function VerdictPanel(props: Props) {
  const { game } = props;
  const { result } = game.furthest;
  if (result === null) return null;
  const { failure, verdict, traceHash } = result;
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
      <p>{failure === null ? headlines.join(' ') : `${propertyOf(failure)}.`}</p>
      {appearance === 'good' && result.options.workload === 'lin-kv' ? (
        <p class="quiet">
          This means that clients got only responses that a single computer could have given.
        </p>
      ) : null}
      <details class="quiet">
        <summary>Evidence</summary>
        <pre>
          {[failure ?? [], verdict.anomalies.map(({ text }) => text), `trace hash ${traceHash}`]
            .flat()
            .join('\n')}
        </pre>
      </details>
      {failure !== null && game.explanation === null ? (
        <button type="button" class="main" onClick={() => game.explain()}>
          When did it become inevitable?
        </button>
      ) : null}
      {game.explanation === null ? null : <Explained {...props} found={game.explanation} />}
    </section>
  );
}

function Explained(props: Props & { readonly found: Explanation }) {
  const { found } = props;
  const { smallest, runs } = found;
  return (
    <>
      <Curve {...props} />
      <p class="quiet">{CURVE_TEXT}</p>
      {findingsOf(found).map(({ text, rise }) => (
        <div key={text}>
          <h3>{text}</h3>
          {rise === null ? null : <Notes {...props} notes={rise.around} marked={rise.notes} />}
        </div>
      ))}
      {smallest === null ? (
        <p class="quiet">Simulating: {runs} runs so far …</p>
      ) : (
        <>
          {faultsText(smallest).map((line, at) =>
            at === 0 ? <h3 key={at}>{line}</h3> : <p key={at}>{line}</p>,
          )}
          <a class="main" href={`#${linkOf(smallest.options)}`}>
            Play the smallest run
          </a>
        </>
      )}
    </>
  );
}

const [LEFT, RIGHT, TOP, BOTTOM] = [46, 390, 12, 130];

function Curve({ game, found: { curve, jump } }: Props & { readonly found: Explanation }) {
  const endMs = game.furthest.nowMs;
  const xOf = (ms: number) => LEFT + ((RIGHT - LEFT) * ms) / endMs;
  const placeOf = ({ atMs, failed }: BranchPoint) => ({
    x: xOf(atMs),
    y: BOTTOM - ((BOTTOM - TOP) * failed) / FUTURES,
  });
  const places = curve.map(placeOf);
  const [start, end] = [
    { x: LEFT, y: BOTTOM },
    { x: places.at(-1)?.x ?? LEFT, y: BOTTOM },
  ];
  return (
    <svg class="curve" viewBox="0 0 400 150" role="img" aria-label="the share of failing futures over time">
      <path class="axis" d={`M${LEFT} ${TOP}H${RIGHT}M${LEFT} ${BOTTOM}H${RIGHT}`} />
      <text x={LEFT - 6} y={TOP + 4}>
        all fail
      </text>
      <text x={LEFT - 6} y={BOTTOM + 4}>
        none
      </text>
      <text x={LEFT + 16} y={BOTTOM + 16}>
        0 s
      </text>
      <text x={RIGHT} y={BOTTOM + 16}>
        {virtualTimeText(endMs)}
      </text>
      <path class="area" d={pathOf(start, ...places, end)} />
      {jump === null ? null : <path class="jump" d={pathOf(placeOf(jump.from), placeOf(jump.to))} />}
      {places.length === 0 ? null : <path class="line" d={pathOf(...places)} />}
      {places.map(({ x, y }) => (
        <circle key={x} cx={x} cy={y} r={2.5} />
      ))}
      <path class="present" d={`M${xOf(game.session.nowMs)} ${TOP}V${BOTTOM}`} />
    </svg>
  );
}
