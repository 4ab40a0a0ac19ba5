import { type Dispatch, type StateUpdater, useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { counted, formatNumber } from '../../core/util/index.ts';
import { Drawing, drawingOf, tint, Zoom } from '../../tools/ui/inspect/page/index.ts';
import type { Register } from '../wire/register-view.ts';
import { useResponse } from './api.ts';
import { changeKey, type SeenKey, useAction } from './changes.ts';
import { localTimeText, nowMs, spanText } from './clock.ts';
import { excerptsOf } from './excerpts.ts';
import { JsonForm } from './forms.tsx';
import { KeyLink } from './keys.tsx';
import { ActionProblem, ChangeButton, Name, Problem, Sheet, TrimmedLink } from './parts.tsx';
import { encoded, keyLink } from './places.ts';

const SHOWN_CHARACTERS = 2000;
const SHOWN_KEYS = 20;
const UNDER_REPLICATED =
  'This node has stored your change, but no majority has confirmed it. It is lost if this disk fails before another node has received it.';

type Lease = {
  readonly ttlMs: number;
  readonly remainingMs: number;
  readonly keys: readonly string[];
  readonly next: string | null;
};
/** The text in the form, and the key as the user has last seen or changed it. A later write must not be overwritten. */
type Draft = { readonly text: string; readonly seen: SeenKey };
type Version = Register['versions'][number];

/** One key: the chart of its register, its versions, its lease, and the ways to change it. */
export function KeyScreen({ name }: { readonly name: string }) {
  const { value: register, error } = useResponse<Register>(`registers/${encoded(name)}`);
  const action = useAction();
  const [draft, setDraft] = useState<Draft | null>(null);
  const [warning, setWarning] = useState<string>();
  /** The result of the user's latest change, until the page has read the key again. */
  const [changed, setChanged] = useState<SeenKey | null>(null);
  useLayoutEffect(() => setChanged(null), [register]);
  /** Writes a value, or deletes the key. A draft then replaces the result. */
  const change = async (seen: SeenKey, body?: string) => {
    const { result, underReplicated } = await changeKey(name, seen, body);
    setWarning(underReplicated ? UNDER_REPLICATED : undefined);
    setChanged(result);
    setDraft((before) => before && { ...before, seen: result });
  };
  const remove = (seen: SeenKey) => {
    if (confirm(`Delete the key ${name}? This cannot be undone.`))
      void action.run(
        () => change(seen),
        'Another client has changed this key, so it was not deleted. Check its new value, and press Delete again.',
      );
  };
  return (
    <>
      <div class="row heading">
        <h1>
          <a href="#/keys">Keys</a> <i>/</i> <Name text={name} />
        </h1>
        {register ? (
          <span class="tag" style={tint(register.versions.length > 1 ? 'forward' : 'soft')} data-now>
            {register.state}
          </span>
        ) : null}
        <span class="grow" />
        {register?.versions.length ? (
          <ChangeButton class="danger" disabled={action.isBusy} onClick={() => remove(changed ?? register)}>
            Delete
          </ChangeButton>
        ) : null}
      </div>
      <ActionProblem action={action} />
      <Problem text={error?.status === 0 ? undefined : error?.message} />
      <Problem text={warning} />
      {register?.versions.length === 0 ? <TrimmedLink text={name} linkTo={keyLink} /> : null}
      {register ? (
        <div class="columns register">
          <div class="charts">
            <LitChart chart={register.chart} state={register.state} />
            {register.lease ? <LitChart chart="lease" state="granted" /> : null}
          </div>
          <div>
            <Versions
              versions={register.versions}
              keep={({ value }) => change(changed ?? register, JSON.stringify(value))}
            />
            {register.lease === 'hidden' ? (
              <Sheet title="Lease" name="lease">
                <p class="empty">
                  The authorize hook hides this key's lease. A write would detach the key, so it is read-only
                  here.
                </p>
              </Sheet>
            ) : (
              <>
                {register.lease ? <LeaseDetails name={name} id={register.lease} /> : null}
                <Editor latest={changed ?? register} {...{ draft, setDraft, change }} />
              </>
            )}
          </div>
        </div>
      ) : null}
    </>
  );
}

function LitChart({ chart, state }: { readonly chart: string; readonly state: string }) {
  const [zoom, setZoom] = useState(1);
  const svg = drawingOf(chart, undefined)?.svg ?? '';
  const lit = { chart, state, from: {}, event: '' };
  return (
    <Sheet title={chart} name="lit" tools={<Zoom zoom={zoom} setZoom={setZoom} />}>
      <Drawing svg={svg} actor={lit} zoom={zoom} height={640} scales={[0.65, 1.15]} />
    </Sheet>
  );
}

function LeaseDetails({ name, id }: { readonly name: string; readonly id: string }) {
  const { value: lease, error } = useResponse<Lease>(`leases/${id}?limit=${SHOWN_KEYS}`);
  const others = lease?.keys.filter((key) => key !== name) ?? [];
  return (
    <Sheet title="Lease" name="lease" tools={<code>{id}</code>}>
      <Problem text={error?.status === 0 ? undefined : error?.message} />
      {lease ? (
        <div class="lease-facts">
          <progress max={lease.ttlMs} value={lease.remainingMs} aria-label="remaining time" />
          <p>
            Expires in <b>{spanText(lease.remainingMs)}</b> unless it is renewed. Its TTL is{' '}
            {spanText(lease.ttlMs)}. A write here keeps the key attached.
          </p>
          <p class="quiet">{introduceKeys(others.length, lease.next !== null)}</p>
          <ul hidden={others.length === 0}>
            {others.map((key) => (
              <li key={key}>
                <KeyLink name={key} />
              </li>
            ))}
          </ul>
        </div>
      ) : null}
    </Sheet>
  );
}

function introduceKeys(count: number, hasMore: boolean): string {
  if (hasMore) return `It has more than ${SHOWN_KEYS} keys, including:`;
  return count === 0 ? 'It has no other keys.' : `It has ${counted(count, 'other key')}:`;
}

type VersionsProps = {
  readonly versions: readonly Version[];
  readonly keep: (version: Version) => Promise<void>;
};

function Versions({ versions, keep }: VersionsProps) {
  const action = useAction();
  const isConflict = versions.length > 1;
  const excerpts = useMemo(
    () =>
      excerptsOf(
        versions.map(({ value }) => JSON.stringify(value)),
        SHOWN_CHARACTERS,
      ),
    [versions],
  );
  return (
    <Sheet title={isConflict ? counted(versions.length, 'sibling') : 'Value'} name="versions">
      <ActionProblem action={action} />
      {versions.length === 0 ? <p class="empty">The key has no value.</p> : null}
      <ul>
        {versions.map((version, place) => (
          <li key={describeWrite(version).join()}>
            <pre>
              {excerpts[place]!.map(({ text, kind }) =>
                kind === 'same' ? text : kind === 'gap' ? <i>{text}</i> : <mark class={kind}>{text}</mark>,
              )}
            </pre>
            {isConflict ? (
              <ChangeButton disabled={action.isBusy} onClick={() => action.run(() => keep(version))}>
                Keep only this
              </ChangeButton>
            ) : null}
            <div class="row">
              {describeWrite(version).map((text) => (
                <span key={text} class="tag" style={tint('soft')}>
                  {text}
                </span>
              ))}
            </div>
          </li>
        ))}
      </ul>
    </Sheet>
  );
}

/** The entries of a version's vector, or its timestamp, or its index. */
function describeWrite(version: Version): string[] {
  if ('index' in version) return [`written at index ${formatNumber(version.index)}`];
  if ('ts' in version) return [`written at ${localTimeText(1000 * version.ts)}`];
  return Object.entries(version.vector).map(([actor, count]) => `${actor}: ${count}`);
}

type EditorProps = {
  readonly latest: SeenKey;
  readonly draft: Draft | null;
  readonly setDraft: Dispatch<StateUpdater<Draft | null>>;
  readonly change: (seen: SeenKey, body: string) => Promise<void>;
};

function Editor({ latest, draft, setDraft, change }: EditorProps) {
  // A new form has no message about the discarded draft.
  const [discards, setDiscards] = useState(0);
  const seen = draft?.seen ?? latest;
  const values = seen.versions.map(({ value }) => value);
  const isConflict = values.length > 1;
  const text = draft?.text ?? JSON.stringify(isConflict ? values : (values[0] ?? null), null, 2);
  const write = async (typed: string) => {
    if (isConflict && draft === null)
      throw new Error('These are all the siblings. Merge them into a single value that replaces them.');
    await change(seen, typed);
    return `Written at ${localTimeText(nowMs())}.`;
  };
  // What the user has typed meanwhile is the draft of the next write.
  const reset = () => setDraft((current) => (current?.text === text ? null : current));
  const discard = () => {
    setDraft(null);
    setDiscards(discards + 1);
  };
  const tools = (
    <button type="button" hidden={draft === null} onClick={discard}>
      Discard
    </button>
  );
  return (
    <Sheet title={isConflict ? 'Or merge them' : 'Write a value'} tools={tools}>
      <JsonForm
        key={discards}
        label="value"
        verb={isConflict ? `Replace ${counted(values.length, 'sibling')}` : 'Write'}
        text={text}
        setText={(typed) => setDraft({ text: typed, seen })}
        submit={write}
        reset={reset}
        conflict={`Another client has changed this key. ${draft === null ? 'Check' : 'Press Discard to start from'} its new value.`}
      />
    </Sheet>
  );
}
