import type { TraceWorld } from '../../../../core/trace/world.ts';
import { latestUserActorOf, leaderIn, logOf, mainActorOf } from './node-status.ts';
import type { Player } from './player.ts';
import type { Recording } from './recording.ts';

/** The user's selection. The player has the current time. */
export type View = {
  /** The node whose actor is shown in detail; null for the first node of a failure, or else the leader. */
  readonly node: string | null;
  /** The actor that is shown in detail; null for the node's latest durable actor, or else its main actor. */
  readonly actor: string | null;
  readonly filter: Filter;
  /** Whether the user has asked for more than the picture of the cluster; null before a choice. */
  readonly wantsDetails: boolean | null;
};

export type Filter = {
  /** Words that a record must contain. */
  readonly text: string;
  readonly steps: boolean;
  readonly messages: boolean;
  readonly faults: boolean;
  /** Also shows routine records: heartbeats and ends of turns. */
  readonly all: boolean;
};

export const FIRST_VIEW: View = {
  node: null,
  actor: null,
  wantsDetails: null,
  filter: { text: '', steps: true, messages: true, faults: true, all: false },
};

export type SetView = (patch: Partial<View>) => void;

export type Props = {
  readonly recording: Recording;
  readonly player: Player;
  readonly view: View;
  readonly setView: SetView;
};

/** Whether the run has charts of the user. Then the chart is on the first screen. */
export function hasUserCharts({ picture }: Recording): boolean {
  return picture.firstUserChartMs !== null;
}

/** Whether the diagram, the charts and the events are shown. */
export function hasDetails({ recording, view }: Props): boolean {
  return view.wantsDetails ?? hasUserCharts(recording);
}

/** Whether the chart is on the first screen: that of the user, or that of the selected node. */
export function hasChartOnStage(props: Props): boolean {
  return hasUserCharts(props.recording) || (props.view.node !== null && hasDetails(props));
}

export function isRaft({ world }: Recording): boolean {
  return [...world.nodes.values()].some((node) => logOf(node) !== undefined);
}

/** Whether the run has logs, or steps that led to a failure. */
export function hasEvidence(recording: Recording): boolean {
  return isRaft(recording) || Boolean(recording.world.verdict?.diagnosis?.steps.length);
}

/** The actor that is shown in detail, with its node; undefined when it does not live at this moment. */
export function chosenActor({ recording, view }: Pick<Props, 'recording' | 'view'>, world: TraceWorld) {
  const [culprit] = recording.world.verdict?.diagnosis?.nodes ?? [];
  const node = view.node ?? culprit ?? leaderIn(world) ?? recording.picture.nodes[0] ?? '';
  const own = world.nodes.get(node);
  const name = view.actor ?? latestUserActorOf(own) ?? mainActorOf(own)?.[0] ?? '';
  return { world, node, name, actor: own?.actors.get(name) };
}
