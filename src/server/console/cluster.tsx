import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import {
  FIRST_VIEW,
  listenTo,
  Player,
  RunPage,
  useMoves,
  usePlayback,
} from '../../tools/ui/inspect/page/index.ts';
import type { ConflictStatus } from '../stores/conflict/status.ts';
import type { WorkersHealth } from '../stores/postgres/health.ts';
import type { ClusterHealth } from '../stores/raft/health.ts';
import { open, useResponse } from './api.ts';
import { ConflictHealth, PostgresHealth, RaftHealth } from './health.tsx';
import { NodeRecording } from './node-recording.ts';
import { Problem } from './parts.tsx';
import type { Health, RaftMembers } from './responses.ts';

/** The health of the cluster. On Raft, the live view follows below it. */
export function ClusterScreen({ health: { node, store } }: { readonly health: Health }) {
  if (store === 'postgres') return <Polled<WorkersHealth> path="status" show={PostgresHealth} />;
  if (store === 'conflict') return <Polled<ConflictStatus> path="status" show={ConflictHealth} />;
  return (
    <>
      <Polled<ClusterHealth> path="status" show={RaftHealth} />
      <Polled<RaftMembers>
        path="members?local=true&progress=true"
        show={(members) => <LiveView members={members} self={node} />}
      />
    </>
  );
}

function Polled<T>({ path, show }: { readonly path: string; readonly show: (response: T) => JSX.Element }) {
  const { value, error } = useResponse<T>(path);
  // An earlier response says nothing about the health now.
  return value === undefined || error !== undefined ? <Problem text={error?.message} /> : show(value);
}

function LiveView({ members, self }: { readonly members: RaftMembers; readonly self: string }) {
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
  if (isRefused) return <p class="quiet">The live view needs an admin token.</p>;
  if (recording.header === null) return <p class="empty">Connecting …</p>;
  return (
    <>
      <RunPage {...props} />
      <p class="quiet">
        This is the cluster as {self} sees it. <code>npx actorum inspect URL URL…</code> shows the steps of
        all nodes.
      </p>
    </>
  );
}
