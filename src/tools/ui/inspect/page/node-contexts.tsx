import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Json } from '../../../../../machines/util/json.ts';
import { countOmitted, pathsBelow } from '../../../../core/trace/bound.ts';
import { type Edit, isProtocolActor } from '../../../../core/trace/format.ts';
import type { TracedActor } from '../../../../core/trace/world.ts';
import { describeTimers } from '../../../steps/record.ts';
import { fullText } from '../../../steps/values.ts';
import { reveal } from './chart.tsx';
import { eventTypeText, stateText, timerText, tint } from './labels.ts';
import { statusesOf } from './node-status.ts';
import type { chosenActor, Props } from './view.ts';

/** With more children than this, a node shows only the context of the selected one, and lists it first. */
const MAX_OPEN_CHILDREN = 4;
/** A longer collection of objects has one on each line. */
const MAX_LINE = 70;

/** A card for each node of a protocol, with the states and contexts of its root and its children, and its timers. */
export function NodeContexts({
  recording,
  setView,
  chosen,
}: Props & { readonly chosen: ReturnType<typeof chosenActor> }) {
  const { world } = chosen;
  const rootCharts = new Set(
    [...world.nodes.values()].flatMap(({ actors }) => actors.get('node')?.chart ?? []),
  );
  const cards = statusesOf(world, [...world.nodes.keys()]).map(({ name: node, role, isCutOff }) => {
    const view = world.nodes.get(node);
    const actors = new Map(view?.actors);
    if (node === chosen.node && chosen.actor) actors.set(chosen.name, chosen.actor);
    const all = [...actors.keys()].filter(isProtocolActor).sort();
    const isOpen = (name: string) =>
      name === 'node' || name === chosen.name || all.length <= 1 + MAX_OPEN_CHILDREN;
    const names = [...all.filter(isOpen), ...all.filter((name) => !isOpen(name))];
    // The trace of a single node has no steps of its peers.
    if (names.length === 0 && recording.header?.ran === 'node') return null;
    const problem = role === 'other' ? isCutOff && 'cut off' : role;
    return (
      <section
        key={node}
        class="node"
        data-node={node}
        style={tint(problem && role !== 'starting' ? 'fault' : role)}
      >
        {problem ? <span class="badge problem">{problem}</span> : null}
        {names.length === 0 ? (
          <p>
            <b>{node}</b> <i>{view?.reason}</i>
          </p>
        ) : null}
        {names.map((name) => {
          const actor = actors.get(name)!;
          const isChosen = node === chosen.node && name === chosen.name;
          return (
            <div key={name} class={isChosen ? 'chosen' : ''} data-actor={name}>
              <button type="button" class="title row" onClick={() => setView({ node, actor: name })}>
                <b>{name.replace('node', node)}</b>
                {name === 'node' && rootCharts.size > 1 ? (
                  <span>{actor.chart.replace(/ node$/, '')}</span>
                ) : null}
                <span class="badge">{stateText(actor.chart, actor.state) || null}</span>
                <i>
                  {view?.actors.has(name) ? eventTypeText(actor.event) : 'ended'} at{' '}
                  {recording.formatTime(actor.t)}
                </i>
              </button>
              {isOpen(name) ? <ActorContext actor={actor} /> : null}
            </div>
          );
        })}
        {view?.up && view.timers ? (
          <p class="quiet timers">{describeTimers(view.timers.map(timerText))}</p>
        ) : null}
      </section>
    );
  });
  return <div class="contexts">{cards}</div>;
}

/** Marks what the actor's latest step has changed. */
function ActorContext({ actor: { context, edits = [] } }: { readonly actor: TracedActor }) {
  const written = edits.filter(({ to }) => to !== undefined).map(({ path }) => path);
  const list = useRef<HTMLDListElement>(null);
  useLayoutEffect(() => {
    for (const mark of list.current?.querySelectorAll('dd mark') ?? []) reveal(mark.closest('dd')!, mark);
  }, [JSON.stringify(written)]);
  return (
    <dl ref={list}>
      {Object.entries(context).map(([name, value]) => (
        <div key={name} data-field={name}>
          <dt class="quiet">{edits.some(({ path }) => path[0] === name) ? <mark>{name}</mark> : name}</dt>
          <dd>
            <div>
              <Value value={value} written={pathsBelow(written, name)} />
            </div>
          </dd>
        </div>
      ))}
    </dl>
  );
}

function Value({ value, written }: { readonly value: Json; readonly written: readonly Edit['path'][] }) {
  const text = fullText(value);
  if (written.some(({ length }) => length === 0)) return <mark>{text}</mark>;
  if (countOmitted(value) > 0) return <i>{value}</i>;
  if (typeof value !== 'object' || value === null || Object.keys(value).length === 0) return <>{text}</>;
  const isList = Array.isArray(value);
  const objects = Object.values(value).filter((item) => typeof item === 'object');
  const hasRows = text.length > MAX_LINE && objects.length > Object.keys(value).length / 2;
  let index = -1;
  const items = Object.entries(value).map(([name, item], place) => {
    index += countOmitted(item) || 1;
    const key = isList ? String(index) : name;
    const hasLabel = !isList || (hasRows && countOmitted(item) === 0);
    return (
      <span key={key} class={hasRows ? 'line' : ''}>
        {place > 0 && !hasRows ? ', ' : null}
        {hasLabel ? <i>{key}: </i> : null}
        <Value value={item} written={pathsBelow(written, key)} />
      </span>
    );
  });
  if (hasRows) return <>{items}</>;
  return <>{isList ? ['[', items, ']'] : ['{', items, '}']}</>;
}
