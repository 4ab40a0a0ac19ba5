import { useLayoutEffect } from 'preact/hooks';
import { activeIds, type TracedActor } from '../../../../core/trace/world.ts';
import { light, reveal } from './chart.tsx';
import { useSize } from './frames.tsx';

/** docs/charts/raft-overview.svg, from the build. */
declare const RAFT_OVERVIEW: string;

/** The roles of the raft chart, with the state of one node and its latest transition highlighted. */
export function Overview({ state, from, event }: Pick<TracedActor, 'state' | 'from' | 'event'>) {
  const { ref, size } = useSize<HTMLDivElement>();
  useLayoutEffect(() => {
    if (ref.current) light(ref.current, { chart: 'raft', event, from }, activeIds('raft', state));
  });
  useLayoutEffect(() => {
    const active = ref.current?.querySelector('.active.leaf');
    if (ref.current && active) reveal(ref.current, active);
  }, [JSON.stringify(state), size.width]);
  return <div class="drawing overview" ref={ref} dangerouslySetInnerHTML={{ __html: RAFT_OVERVIEW }} />;
}
