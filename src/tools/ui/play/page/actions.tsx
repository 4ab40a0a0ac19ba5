import { hasLog } from '../../../../../machines/workloads.ts';
import type { SimulatedHost } from '../../../simulator/host.ts';
import { cutsBetween, type PlaySession } from '../session.ts';
import { chosenHost, type Props } from './view.ts';

/** A button and its moves. Without moves it is disabled. */
type Action = readonly [label: string, moves: readonly string[], appearance?: 'harm'];

const SLOW_DISK_MS = 300;
const CLOCK_STEP_MS = 5000;
const WRITER_MS = 500;

/** What the player can do to the selected node or message, or else to the whole cluster. */
export function Actions(props: Props) {
  const { game, setView } = props;
  const { session } = game;
  const host = chosenHost(props);
  const transit = chosenTransit(props);
  const nameOf = (address: string) => (address.startsWith('c') ? 'the client' : address);
  const title = transit
    ? `“${transit.text || transit.body.type}” from ${nameOf(transit.src)} to ${nameOf(transit.dest)}`
    : host?.name;
  // The button was drawn for an earlier moment, in which another node may have led.
  const press = (label: string) =>
    game.playChosen(() => listActions(props).find(([other]) => other === label)?.[1] ?? []);
  if (!game.takesMoves) {
    const state = session.run.isOver ? 'The run is over.' : 'The cluster recovers.';
    return <p class="actions quiet">{state} Go back in time to change something.</p>;
  }
  return (
    <section class="actions" aria-label={`actions on ${title ?? 'the cluster'}`}>
      {title === undefined ? null : (
        <button
          type="button"
          class="subject"
          aria-label={`Deselect ${title}`}
          onClick={() => setView({ chosen: null })}
        >
          ‹ {title}
        </button>
      )}
      {listActions(props).map(([label, moves, appearance], place) => (
        <button
          key={place}
          type="button"
          class={appearance}
          aria-disabled={moves.length === 0}
          onClick={() => moves.length > 0 && press(label)}
        >
          {label}
        </button>
      ))}
      {host === undefined ? null : (
        <button
          type="button"
          class="narrow"
          onClick={() => document.querySelector('.inside')?.scrollIntoView()}
        >
          Inside ↓
        </button>
      )}
    </section>
  );
}

function chosenTransit({ game, view }: Props) {
  return game.session.transits.find(({ number }) => number === view.chosen);
}

function listActions(props: Props): Action[] {
  const [transit, host] = [chosenTransit(props), chosenHost(props)];
  if (transit) return [['Drop this message', [`lose:${transit.number}`], 'harm']];
  return host ? actionsAt(host, props.game.session) : actionsOn(props.game.session);
}

function actionsAt(
  { name, isDown, slowMs, clockOffsetMs }: SimulatedHost,
  { hosts, run }: PlaySession,
): Action[] {
  const others = hosts.map((host) => host.name).filter((other) => other !== name);
  const linked = others.filter((other) => run.network.links.isSound(name, other));
  const request = (verb: string) => (run.clients.takesSingles ? [`${verb}:${name}`] : []);
  return [
    isDown ? ['Restart', [`start:${name}`]] : ['Kill', [`kill:${name}`], 'harm'],
    linked.length === 0
      ? ['Reconnect', others.map((other) => `join:${name}:${other}`)]
      : ['Cut off', cutsBetween([name], linked), 'harm'],
    ['Write', request('write')],
    ['Read', request('read')],
    slowMs[1] > 0 ? ['Fast disk', [`disk:${name}:0`]] : ['Slow disk', [`disk:${name}:${SLOW_DISK_MS}`]],
    ['Clock −5 s', [`clock:${name}:${clockOffsetMs - CLOCK_STEP_MS}`]],
    ['Clock +5 s', [`clock:${name}:${clockOffsetMs + CLOCK_STEP_MS}`]],
  ];
}

function actionsOn({ hosts, leader, run, options, nowMs }: PlaySession): Action[] {
  const { moves = [] } = options;
  // The leader is on the smaller side.
  const from = Math.max(0, hosts.indexOf(leader!));
  const names = [...hosts.slice(from), ...hosts.slice(0, from)].map(({ name }) => name);
  const few = names.splice(0, Math.floor(names.length / 2));
  const isBroken =
    run.cluster.faults.open.length > 0 || hosts.some(({ clockOffsetMs }) => clockOffsetMs !== 0);
  const writes = moves.findLast(({ verb, atMs }) => verb === 'writer' && atMs <= nowMs)?.amount;
  const writer: Action = writes ? ['Stop writing', ['writer:0']] : ['Keep writing', [`writer:${WRITER_MS}`]];
  const killer: Action = ['Kill the leader', leader ? [`kill:${leader.name}`] : [], 'harm'];
  const variant =
    1 + Math.max(0, ...moves.map(({ verb, amount }) => (verb === 'reseed' ? Number(amount) : 0)));
  return [
    ...(hasLog(options.workload) ? [killer] : []),
    ['Split the network', run.network.links.cutLinks.length === 0 ? cutsBetween(few, names) : [], 'harm'],
    ['Repair all', isBroken ? ['repair'] : []],
    ...(options.opsPerSecond === 0 && run.clients.takesSingles ? [writer] : []),
    ['Another future', [`reseed:${variant}`]],
  ];
}
