import { useEffect, useMemo, useState } from 'preact/hooks';
import { counted, formatNumber } from '../../util/format.ts';
import { Run, usePlayback } from '../inspect/page/app.tsx';
import { useMoves } from '../inspect/page/frames.tsx';
import { tint } from '../inspect/page/labels.ts';
import { Player } from '../inspect/page/player.ts';
import { listenTo } from '../inspect/page/source.ts';
import { FIRST_VIEW } from '../inspect/page/view.ts';
import type { RaftMembers, Workers } from './answers.ts';
import { open, request, useAnswer } from './api.ts';
import { NodeRecording } from './node-recording.ts';
import { Problem, Sheet } from './parts.tsx';

/** The nodes of a Raft cluster in the live view, or the workers of a PostgreSQL database. */
export function ClusterScreen() {
  const { value: members, error } = useAnswer<RaftMembers | Workers>('members?local=true&progress=true');
  const [self, setSelf] = useState<string>();
  useEffect(() => {
    if (self === undefined)
      request<{ node: string }>('health').then(
        ({ node }) => setSelf(node),
        () => {},
      );
  }, [members]);
  if (members === undefined) return <Problem text={error?.message} />;
  if (members.store === 'postgres') return <WorkerList {...members} self={self} />;
  return self === undefined ? null : <Nodes members={members} self={self} />;
}

function Nodes({ members, self }: { readonly members: RaftMembers; readonly self: string }) {
  const recording = useMemo(() => new NodeRecording(self), [self]);
  const player = useMemo(() => new Player(recording), [recording]);
  const props = usePlayback(recording, player, { ...FIRST_VIEW, node: self });
  const [isRefused, setRefused] = useState(false);
  useMoves(player, 300);
  useEffect(() => {
    const subscription = listenTo(async (signal) => {
      const response = await open('trace', { signal });
      if (response.status === 401 || response.status === 403) {
        setRefused(true);
        subscription.unsubscribe();
      }
      return response;
    }, recording);
    return () => subscription.unsubscribe();
  }, [recording]);
  useEffect(
    () => recording.showMembers(members),
    [members, recording.world.nodes.get(self)?.actors.has('raft')],
  );
  if (isRefused) return <NodeList {...members} self={self} />;
  if (recording.header === null) return <p class="empty">Connecting …</p>;
  return (
    <>
      <Run {...props} />
      <p class="quiet">
        This is the cluster as {self} sees it. <code>npx actorum inspect URL URL…</code> shows the steps of
        all nodes.
      </p>
    </>
  );
}

function NodeList({
  leader,
  voters,
  learners,
  unreachable = [],
  self,
}: RaftMembers & { readonly self: string }) {
  return (
    <Sheet title="Nodes" tools={<i>The live view needs an admin token.</i>}>
      <table>
        <tbody>
          {[...voters, ...learners].map((node) => {
            const role = node === leader ? 'leader' : voters.includes(node) ? 'follower' : 'learner';
            const isDown = unreachable.includes(node);
            return (
              <tr key={node}>
                <td>
                  <b>{node}</b> {node === self ? <i>this node</i> : null}
                </td>
                <td>
                  <span class="tag" style={tint(isDown ? 'lost' : role === 'leader' ? 'refusal' : 'soft')}>
                    {isDown ? 'unreachable' : role}
                  </span>
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Sheet>
  );
}

function WorkerList({ workers, partitions, self }: Workers & { readonly self: string | undefined }) {
  const free = partitions - workers.reduce((sum, worker) => sum + worker.partitions, 0);
  return (
    <>
      <div class="heading">
        <h1>
          {counted(workers.length, 'worker runs', 'workers share')} {counted(partitions, 'partition')} on
          PostgreSQL.
        </h1>
      </div>
      <Problem
        text={
          free > 0
            ? `${counted(free, 'partition has', 'partitions have')} no owner at the moment.`
            : undefined
        }
      />
      <ul class="workers">
        {workers.map(({ id, address, partitions: owned }) => (
          <li key={id} class="sheet" data-worker={id}>
            <h2>
              {id} {id === self ? <span class="tag">this worker</span> : null}
            </h2>
            <p class="quiet">{address}</p>
            <p>
              <b>{formatNumber(owned)}</b> of {counted(partitions, 'partition')}
            </p>
            <div class="share" style={{ '--share': String(owned / partitions) }} />
          </li>
        ))}
      </ul>
    </>
  );
}
