import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { replayCommand } from '../../../simulator/options.ts';
import { findGuardSource, findTransitionSource, type Passage, type Sources } from '../code.ts';
import { addressOf, type Props } from './view.ts';

/** The files of machines/raft/, from the build: JSON, compressed with gzip, in Base64. */
declare const RAFT_SOURCES: string;

const packed = new Blob([Uint8Array.from(atob(RAFT_SOURCES), (char) => char.charCodeAt(0))]);
const unpacked: Promise<Sources> = new Response(
  packed.stream().pipeThrough(new DecompressionStream('gzip')),
).json();

/** The link of the session, or the code of a transition. */
export function Dialog({ game, view: { dialog }, setView }: Props) {
  const { session } = game;
  const ref = useRef<HTMLDialogElement>(null);
  const [sources, setSources] = useState<Sources>();
  useLayoutEffect(() => {
    ref.current?.showModal();
    void unpacked.then(setSources);
  }, []);
  const { rule, text = 'Share this moment' } = (dialog === 'share' ? null : dialog) ?? {};
  return (
    <dialog ref={ref} class="card" aria-label={text} onClose={() => setView({ dialog: null })}>
      <form method="dialog">
        <h2>{text}</h2>
        <button type="submit">Close</button>
      </form>
      {rule === undefined ? (
        <>
          <Copy label="This link replays everything that you did" text={addressOf(game)} />
          <Copy label="The same run in a terminal" text={replayCommand(session.options)} />
        </>
      ) : (
        <>
          {session.options.bug ? (
            <p class="bad">
              This is the correct code. src/tools/simulator/planted-bugs.ts has the planted bug.
            </p>
          ) : null}
          {sources && (
            <Code
              title="The transition"
              sources={sources}
              passage={findTransitionSource(rule, sources)}
              margin={3}
            />
          )}
          {sources && rule.guard !== '' && (
            <Code
              title="Its condition"
              sources={sources}
              passage={findGuardSource(rule.guard, sources)}
              margin={0}
            />
          )}
        </>
      )}
    </dialog>
  );
}

function Copy({ label, text }: { readonly label: string; readonly text: string }) {
  const [state, setState] = useState('Copy');
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setState('Copied');
    } catch {
      setState('Copy it by hand');
    }
  };
  return (
    <div class="copy">
      <label>
        {label}
        <input readOnly value={text} onFocus={({ currentTarget }) => currentTarget.select()} />
      </label>
      <button type="button" class="main" aria-live="polite" onClick={copy}>
        {state}
      </button>
    </div>
  );
}

/** @param props.margin the number of lines before and after the passage */
function Code({
  title,
  sources,
  passage: { file, first, last },
  margin,
}: {
  readonly title: string;
  readonly sources: Sources;
  readonly passage: Passage;
  readonly margin: number;
}) {
  const lines = (sources[file] ?? '').split('\n').map((text, at) => ({ text, number: at + 1 }));
  return (
    <>
      <h3>
        {title} <code>{`${file}:${first}`}</code>
      </h3>
      <pre>
        {lines.slice(Math.max(0, first - 1 - margin), last + margin).map(({ text, number }) => (
          <div
            key={number}
            class={margin > 0 && number >= first && number <= last ? 'source marked' : 'source'}
          >
            <i>{String(number).padStart(4)}</i> {text}
          </div>
        ))}
      </pre>
    </>
  );
}
