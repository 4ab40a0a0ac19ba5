import { useEffect, useMemo, useState } from 'preact/hooks';
import { counted, formatNumber } from '../../util/format.ts';
import { Run, usePlayback } from '../inspect/page/app.tsx';
import { useMoves } from '../inspect/page/frames.tsx';
import { tint } from '../inspect/page/labels.ts';
import { Player } from '../inspect/page/player.ts';
import { listenTo } from '../inspect/page/source.ts';
import { FIRST_VIEW } from '../inspect/page/view.ts';
import type { ConflictNodes, RaftMembers, Workers } from './answers.ts';
import { open, useAnswer } from './api.ts';
import { NodeRecording } from './node-recording.ts';
import { Problem, Sheet } from './parts.tsx';

/** The nodes of a Raft cluster in the live view, those of a conflict store, or the workers of a PostgreSQL database. */
export function ClusterScreen({ self }: { readonly self: string }) {
  const { value: members, error } = useAnswer<RaftMembers | Workers | ConflictNodes>(
    'members?local=true&progress=true',
  );
  if (members === undefined) return <Problem text={error?.message} />;
  if (members.store === 'postgres') return <WorkerList {...members} self={self} />;
  if (members.store !== 'conflict') return <Nodes members={members} self={self} />;
  const { nodes, unreachable, mode } = members;
  const note = `Each node accepts writes, in mode ${mode}.`;
  return <NodeList {...{ nodes, unreachable, self, note }} roleOf={() => 'reachable'} />;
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
  if (isRefused) {
    const { leader, voters, learners, unreachable = [] } = members;
    const roleOf = (node: string) =>
      node === leader ? 'leader' : voters.includes(node) ? 'follower' : 'learner';
    const note = 'The live view needs an admin token.';
    return <NodeList nodes={[...voters, ...learners]} {...{ unreachable, self, note, roleOf }} />;
  }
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

type NodeListProps = {
  readonly nodes: readonly string[];
  readonly unreachable: readonly string[];
  readonly self: string;
  readonly note: string;
  readonly roleOf: (node: string) => string;
};

function NodeList({ nodes, unreachable, self, note, roleOf }: NodeListProps) {
  return (
    <Sheet title="Nodes" tools={<i>{note}</i>}>
      <table>
        <tbody>
          {nodes.map((node) => {
            const role = roleOf(node);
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

function WorkerList({ workers, partitions, self }: Workers & { readonly self: string }) {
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
