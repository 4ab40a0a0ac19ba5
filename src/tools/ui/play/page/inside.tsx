import type { StateValue } from '../../../../core/trace/format.ts';
import { formatSeconds } from '../../../../core/util/format.ts';
import { inWords } from '../../../../core/util/usage.ts';
import { show } from '../../../histories/json.ts';
import type { SimulatedHost } from '../../../simulator/host.ts';
import { COLUMNS, LogGrid } from '../../inspect/page/log-grid.tsx';
import { Overview } from '../../inspect/page/overview.tsx';
import { compactedIndexOf, lastEntriesOf, valuesOf } from '../node-contents.ts';
import type { PlayNote, Seen } from '../session.ts';
import type { Props } from './view.ts';

/** One node in detail: its state in words, its chart and its log. */
export function Inside(props: Props & { readonly host: SimulatedHost }) {
  const { host } = props;
  const { session } = props.game;
  const seen = host.raft === null ? undefined : session.seen.get(host.name);
  return (
    <>
      <section class="card inside">
        <div class="row">
          <h3 class="grow">Inside {host.name}</h3>
          <button
            type="button"
            aria-label={`Close ${host.name}`}
            onClick={() => props.setView({ chosen: null })}
          >
            Close
          </button>
        </div>
        <p class="facts">{[...votesOf(host), ...timersOf(host, seen, session.nowMs)].join(' ')}</p>
        {seen?.change.note ? (
          <>
            <h3>Why it is in this state</h3>
            <Notes {...props} notes={[seen.change.note]} marked={[seen.change.note]} />
          </>
        ) : null}
        {seen === undefined ? null : <Roles seen={seen} state={host.raft?.value as StateValue} />}
        {seen?.latest ? (
          <>
            <h3>Its latest step</h3>
            <Notes {...props} notes={[seen.latest()]} />
          </>
        ) : null}
      </section>
      <Logs {...props} hosts={[host]} />
    </>
  );
}

function votesOf({ name, raft, diskChecker, isRunning }: SimulatedHost): string[] {
  const nameOf = (node: string) => (node === name ? 'itself' : node);
  const { durable } = diskChecker;
  if (raft === null) {
    if (isRunning)
      return ['It needs no leader: it responds to its clients by itself, and tells the others later.'];
    const vote = durable.votedFor === null ? 'no vote' : `a vote for ${nameOf(durable.votedFor)}`;
    return [
      'It is not running.',
      ...(durable.term === 0 ? [] : [`Its disk has term ${durable.term} and ${vote}.`]),
    ];
  }
  const { term, votedFor, votes } = raft.context;
  const isDurable = durable.term === term && durable.votedFor === votedFor;
  const supporters = Object.keys(votes).filter((node) => votes[node] && node !== name);
  return [
    `In term ${term} it has ${votedFor === null ? 'not voted' : `voted for ${nameOf(votedFor)}`}.`,
    ...(isDurable ? [] : ['That is not on its disk.']),
    ...(raft.matches('candidate')
      ? [`So far it has a yes from ${inWords(supporters, 'and') || 'no other node'}.`]
      : []),
  ];
}

function timersOf({ raft }: SimulatedHost, seen: Seen | undefined, nowMs: number): string[] {
  const leader = raft?.context.leader;
  const actions: { readonly [timer: string]: string } = {
    election: leader
      ? `Without a heartbeat, it stops trusting ${leader}`
      : 'Without a leader, it asks for votes',
    heartbeat: 'It sends heartbeats',
    quorum: 'It checks its majority',
    transfer: 'It gives up handing over',
  };
  return [...(seen?.timers ?? [])]
    .filter(([timer, { dueMs }]) => timer in actions && dueMs > nowMs)
    .map(([timer, { dueMs }]) => `${actions[timer]} in ${Math.ceil(dueMs - nowMs)} ms.`);
}

function Roles({ seen: { change }, state }: { readonly seen: Seen; readonly state: StateValue }) {
  const from = (change.before as { readonly value: StateValue } | null)?.value ?? state;
  return <Overview state={state} from={from} event={change.event.type} />;
}

/** The ends of the logs below each other, or the values of the conflict store. */
export function Logs({ game, hosts }: Props & { readonly hosts: readonly SimulatedHost[] }) {
  if (hosts.some(({ node }) => node?.storeReplica)) return <Values hosts={hosts} />;
  const logs = hosts.map((host) => lastEntriesOf(host, COLUMNS, game.session.seen.get(host.name)));
  if (logs.flat().length === 0 && !hosts.some(({ raft }) => raft)) return null;
  const first =
    Math.max(COLUMNS, ...hosts.map(compactedIndexOf), ...logs.flat().map(({ index }) => index)) - COLUMNS + 1;
  const rows = hosts.map((host, row) => ({
    name: host.name,
    isDown: host.isDown,
    entries: logs[row] ?? [],
    unseen: { lastIndex: compactedIndexOf(host), why: 'compacted' } as const,
  }));
  return (
    <section class="card">
      <h3>{hosts.length === 1 ? 'Its log' : 'The log of each node'}</h3>
      <LogGrid rows={rows} first={first} />
    </section>
  );
}

function Values({ hosts }: { readonly hosts: readonly SimulatedHost[] }) {
  return (
    <section class="card">
      <h3>{hosts.length === 1 ? 'Its value' : 'The value at each node'}</h3>
      {hosts.map((host) => (
        <p key={host.name} class="row">
          <b>{host.name}</b>
          {valuesOf(host).map(({ text, stamp }) => (
            <span key={text} class="quiet">
              <b class="slot committed">{text}</b> {stamp}
            </span>
          ))}
        </p>
      ))}
    </section>
  );
}

/** Sentences with their times. Clicking a time seeks to it, and clicking a transition shows its code. */
export function Notes({
  game,
  setView,
  notes,
  marked = [],
}: Props & { readonly notes: readonly PlayNote[]; readonly marked?: readonly PlayNote[] }) {
  const showCode = (note: PlayNote) => {
    game.pause();
    setView({ dialog: note });
  };
  if (notes.length === 0) return <p class="quiet">Nothing yet.</p>;
  return (
    <ol class="notes">
      {notes.map((note, place) => (
        <li key={place} class={`${note.kind} ${marked.includes(note) ? 'marked' : ''}`}>
          <button type="button" class="quiet" title="go to this moment" onClick={() => game.seek(note.atMs)}>
            {formatSeconds(note.atMs, 3)}
          </button>
          <span>
            {note.text}{' '}
            {note.event?.key === undefined || game.session.options.keys === 1 ? null : (
              <span class="quiet">(key {show(note.event.key)})</span>
            )}
            {note.rule ? (
              <button type="button" class="code" onClick={() => showCode(note)}>
                code
              </button>
            ) : null}
          </span>
        </li>
      ))}
    </ol>
  );
}
