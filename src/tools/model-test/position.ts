import { type Edge, type Graph, labelOf, type Place } from '../paths/graph.ts';
import { ImpossibleStep, isUnnoticed, namesOf, retime } from '../paths/moment.ts';
import { pendingOf, timerOf } from '../paths/pending.ts';
import { schedule } from '../paths/schedule.ts';
import { listMoves, type Visit } from '../paths/visit.ts';
import { type ModelStep, type Subject, Trail, toStep } from './trail.ts';

export const OTHER_WAY = 'the machine goes another way than in the search, which merges times and states';

/** A trail, and where it is in the graph. Immutable. Each method throws an `ImpossibleStep` if the machine cannot take its steps. */
export class Position {
  readonly trail: Trail;
  /** Undefined beyond the part that the search has seen. */
  readonly place: Place | undefined;
  /** The edges of the last step. */
  readonly edges: readonly Edge[];
  readonly previous: Position | null;

  private constructor(
    previous: Position | null,
    trail: Trail,
    { place, edges }: Pick<Position, 'place' | 'edges'>,
  ) {
    [this.previous, this.trail, this.place, this.edges] = [previous, trail, place, edges];
  }

  static start(subject: Subject, graph: Graph, input: number): Position {
    const trail = Trail.start(subject, input);
    return new Position(null, trail, locate(trail, graph.starts.get(input)));
  }

  /** Takes the search's own path over an edge. Only that path tells the edge from one that differs in its timestamps. */
  static cross(subject: Subject, graph: Graph, edge: Edge): Position {
    const end = Position.follow(subject, graph, edge.visit);
    if (end.edges.includes(edge)) return end;
    if (!isAlike(edge.visit, end.trail.moment.visit)) throw new ImpossibleStep(OTHER_WAY);
    return new Position(end.previous, end.trail, { place: edge.to, edges: [edge] });
  }

  /** Takes a path of the search, with the waits that it needs. */
  static follow(subject: Subject, graph: Graph, last: Visit): Position {
    let position = Position.start(subject, graph, last.input);
    let visits = listMoves(last);
    let { timesMs, isExact } = schedule(visits);
    if (!isExact) {
      const exact = retime(subject.model, subject.runner, last);
      if (exact === null) throw new ImpossibleStep('no clock fires the timers in this order');
      visits = listMoves(exact);
      ({ timesMs } = schedule(visits));
    }
    for (const [index, visit] of visits.entries()) {
      const { via } = visit;
      if (via === null || (isUnnoticed(visit) && index < visits.length - 1)) continue;
      position = position.waitUntil(timesMs[index]!);
      if (timerOf(via.event) === undefined)
        position = position.take(toStep(position.trail, via), labelOf(via.event, via.possible));
    }
    return position;
  }

  take(step: ModelStep, label?: string): Position {
    const trail = this.trail.take(step);
    return new Position(this, trail, locate(trail, this.place, label));
  }

  /** Takes no step if the time has come already. */
  waitUntil(timeMs: number): Position {
    const waitMs = timeMs - this.trail.moment.nowMs;
    return waitMs > 0 ? this.take({ kind: 'wait', waitMs }) : this;
  }

  /** Causes the event of an edge. The machine may still go another way, if other timers fire first. */
  cause(edge: Edge): Position {
    const { visit, label } = edge;
    const timer = timerOf(visit.via!.event);
    if (timer === undefined) {
      const send = (from: Position) => from.take(toStep(from.trail, visit.via!), label);
      const atOnce = send(this);
      if (atOnce.edges.includes(edge) || pendingOf(visit.state).last.readingMs === undefined) return atOnce;
      // The step reads the clock, so it may need the wait that it had in the search.
      const [earlierMs = 0, ownMs = 0] = schedule(listMoves(visit)).timesMs.slice(-2);
      return send(this.waitUntil(this.trail.moment.nowMs + ownMs - earlierMs));
    }
    const dueMs = this.trail.moment.dueMs.get(timer);
    if (dueMs === undefined) throw new ImpossibleStep('this timer does not run');
    return this.waitUntil(dueMs);
  }
}

/** The edges of a trail's last step, and the place to which they lead. @param label that of the event, if it is no timer */
function locate(trail: Trail, from: Place | undefined, label?: string): Pick<Position, 'place' | 'edges'> {
  const edges: Edge[] = [];
  let place = from;
  for (const visit of trail.visits.filter(({ via }) => via !== null)) {
    const timer = timerOf(visit.via!.event);
    const wanted = timer === undefined ? label : `timer ${timer}`;
    // The same event has several edges if the time decides, or if the search has merged states.
    const edge = place?.edges.find((one) => one.label === wanted && isAlike(one.visit, visit));
    if (edge !== undefined) edges.push(edge);
    place = edge?.to;
  }
  return { place, edges };
}

function isAlike(one: Visit, other: Visit): boolean {
  if (one === other) return true;
  return (
    namesOf(one) === namesOf(other) && JSON.stringify(one.state.value) === JSON.stringify(other.state.value)
  );
}
