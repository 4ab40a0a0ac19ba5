import { activeIds } from '../../../../core/trace/world.ts';
import { drawingOf, type StateNode } from './charts.ts';
import { tint } from './labels.ts';
import { mainActorOf, statusesOf } from './node-status.ts';
import { chosenActor, type Props } from './view.ts';

/** A card for each node: its role, and its chart in small with the active states highlighted. */
export function Cards(props: Props) {
  const { recording, player, setView } = props;
  const world = recording.worldAt(player.moment);
  const chosen = chosenActor(props, world).node;
  return statusesOf(world, recording.picture.nodes).map(({ name, role, text, isCutOff }) => {
    const node = world.nodes.get(name);
    const [actor = null, main] = mainActorOf(node) ?? [];
    const { term, log, commitIndex } = (actor === 'raft' && main?.context) || {};
    const facts = {
      term,
      log: (log as { readonly length: number } | undefined)?.length,
      commit: commitIndex,
    };
    const active = main === undefined ? [] : activeIds(main.chart, main.state);
    return (
      <section
        key={name}
        class={`node ${name === chosen ? 'selected' : ''}`}
        style={tint(role)}
        data-node={name}
        data-role={role}
      >
        <button type="button" class="title row" onClick={() => setView({ node: name, actor })}>
          <b>{name}</b>
          <span class="badge">{text}</span>
          {isCutOff ? (
            <span class="badge cut-off" style={tint('fault')}>
              cut off
            </span>
          ) : null}
        </button>
        <p class="row quiet">
          {main === undefined
            ? (node?.reason ?? (role === 'other' ? 'It reports no states.' : 'It is starting.'))
            : null}
          {Object.entries(facts).map(([label, value]) =>
            value === undefined ? null : (
              <span key={label} data-fact={label}>
                {label} <b>{String(value)}</b>
              </span>
            ),
          )}
        </p>
        {main === undefined ? null : (
          <States states={drawingOf(main.chart, world.charts[main.chart])?.states ?? []} active={active} />
        )}
      </section>
    );
  });
}

type StatesProps = { readonly states: readonly StateNode[]; readonly active: readonly string[] };

function States({ states, active }: StatesProps) {
  return (
    <ul class="states">
      {states.map(({ id, key, children }) => (
        <li key={id} class={`state ${active.includes(id) ? 'active' : ''}`} data-state={id}>
          {key}
          {children.length === 0 ? null : <States states={children} active={active} />}
        </li>
      ))}
    </ul>
  );
}
