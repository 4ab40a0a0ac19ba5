import { useLayoutEffect, useRef } from 'preact/hooks';
import { activeIds, type TracedActor } from '../../../../core/trace/world.ts';
import { light } from './chart.tsx';

/** docs/charts/raft-overview.svg, from the build. */
declare const RAFT_OVERVIEW: string;

/** The roles of the raft chart, with the state of one node and its latest transition highlighted. */
export function Overview({ state, from, event }: Pick<TracedActor, 'state' | 'from' | 'event'>) {
  const ref = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (ref.current) light(ref.current, { chart: 'raft', event, from }, activeIds('raft', state));
  });
  return <div class="drawing overview" ref={ref} dangerouslySetInnerHTML={{ __html: RAFT_OVERVIEW }} />;
}
