import { type Edge, type Graph, labelOf, type Vertex } from '../paths/graph.ts';
import { pendingOf, timerOf } from '../paths/pending.ts';
import { schedule } from '../paths/schedule.ts';
import { ImpossibleStep, isUnnoticed, namesOf, retime } from '../paths/timed-visit.ts';
import { listStepsTo, type Visit } from '../paths/visit.ts';
import { type ModelStep, type Subject, TestPath, toStep } from './test-path.ts';

export const OTHER_WAY = 'the machine goes another way than in the search, which merges times and states';

/** A test path, and the vertex at which it ends. Immutable. Each method throws an `ImpossibleStep` if the machine cannot take its steps. */
export class Tour {
  readonly path: TestPath;
  /** Undefined beyond the part that the search has seen. */
  readonly vertex: Vertex | undefined;
  /** The edges of the last step. */
  readonly edges: readonly Edge[];
  readonly previous: Tour | null;

  private constructor(
    previous: Tour | null,
    path: TestPath,
    { vertex, edges }: Pick<Tour, 'vertex' | 'edges'>,
  ) {
    [this.previous, this.path, this.vertex, this.edges] = [previous, path, vertex, edges];
  }

  static start(subject: Subject, graph: Graph, input: number): Tour {
    const path = TestPath.start(subject, input);
    return new Tour(null, path, locate(path, graph.starts.get(input)));
  }

  /** Takes the search's own path over an edge. Only that path tells the edge from one that differs in its timestamps. */
  static cross(subject: Subject, graph: Graph, edge: Edge): Tour {
    const end = Tour.follow(subject, graph, edge.visit);
    if (end.edges.includes(edge)) return end;
    if (!isAlike(edge.visit, end.path.timed.visit)) throw new ImpossibleStep(OTHER_WAY);
    return new Tour(end.previous, end.path, { vertex: edge.to, edges: [edge] });
  }

  /** Takes a path of the search, with the waits that it needs. */
  static follow(subject: Subject, graph: Graph, last: Visit): Tour {
    let tour = Tour.start(subject, graph, last.input);
    let visits = listStepsTo(last);
    let { timesMs, isExact } = schedule(visits);
    if (!isExact) {
      const exact = retime(subject.model, subject.runner, last);
      if (exact === null) throw new ImpossibleStep('no clock fires the timers in this order');
      visits = listStepsTo(exact);
      ({ timesMs } = schedule(visits));
    }
    for (const [index, visit] of visits.entries()) {
      const { via } = visit;
      if (via === null || (isUnnoticed(visit) && index < visits.length - 1)) continue;
      tour = tour.waitUntil(timesMs[index]!);
      if (timerOf(via.event) === undefined)
        tour = tour.take(toStep(tour.path, via), labelOf(via.event, via.possible));
    }
    return tour;
  }

  take(step: ModelStep, label?: string): Tour {
    const path = this.path.take(step);
    return new Tour(this, path, locate(path, this.vertex, label));
  }

  /** Takes no step if the time has come already. */
  waitUntil(timeMs: number): Tour {
    const waitMs = timeMs - this.path.timed.nowMs;
    return waitMs > 0 ? this.take({ kind: 'wait', waitMs }) : this;
  }

  /** Causes the event of an edge. The machine may still go another way, if other timers fire first. */
  cause(edge: Edge): Tour {
    const { visit, label } = edge;
    const timer = timerOf(visit.via!.event);
    if (timer === undefined) {
      const send = (from: Tour) => from.take(toStep(from.path, visit.via!), label);
      const atOnce = send(this);
      if (atOnce.edges.includes(edge) || pendingOf(visit.state).last.readingMs === undefined) return atOnce;
      // The step reads the clock, so it may need the wait that it had in the search.
      const [earlierMs = 0, ownMs = 0] = schedule(listStepsTo(visit)).timesMs.slice(-2);
      return send(this.waitUntil(this.path.timed.nowMs + ownMs - earlierMs));
    }
    const dueMs = this.path.timed.dueMs.get(timer);
    if (dueMs === undefined) throw new ImpossibleStep('this timer does not run');
    return this.waitUntil(dueMs);
  }
}

/** The edges of a path's last step, and the vertex to which they lead. @param label that of the event, if it is no timer */
function locate(path: TestPath, from: Vertex | undefined, label?: string): Pick<Tour, 'vertex' | 'edges'> {
  const edges: Edge[] = [];
  let vertex = from;
  for (const visit of path.visits.filter(({ via }) => via !== null)) {
    const timer = timerOf(visit.via!.event);
    const wanted = timer === undefined ? label : `timer ${timer}`;
    // The same event has several edges if the time decides, or if the search has merged states.
    const edge = vertex?.edges.find((one) => one.label === wanted && isAlike(one.visit, visit));
    if (edge !== undefined) edges.push(edge);
    vertex = edge?.to;
  }
  return { vertex, edges };
}

function isAlike(one: Visit, other: Visit): boolean {
  if (one === other) return true;
  return (
    namesOf(one) === namesOf(other) && JSON.stringify(one.state.value) === JSON.stringify(other.state.value)
  );
}
