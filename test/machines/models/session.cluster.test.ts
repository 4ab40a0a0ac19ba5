import { describe, expect, it } from 'vitest';
import { sessionMachine } from '../../../machines/session/session.machine.ts';
import { Sessions } from '../../../src/core/replica/raft/sessions.ts';
import { driverOf, type Path, pathsOf } from '../../../src/tools/paths/index.ts';
import type { NetworkBody } from '../../../src/tools/simulator/trace.ts';
import { ScriptedCluster } from '../../core/maelstrom/golden/cluster.ts';
import { listPrefixes } from './prefixes.ts';
import { sessionModel } from './session.model.ts';

const { paths } = pathsOf({ ...sessionModel, all: true });
const listIndices = ({ events }: Path<typeof sessionMachine>) =>
  events.flatMap((event) => ('index' in event ? [event.index] : []));
const indices = paths.map(listIndices);
/**
 * The beginnings of paths that are possible at a real node. Its applied index never decreases, and it shows no index
 * before it has applied the first entry of a leader.
 */
const growing = listPrefixes(paths)
  .map(listIndices)
  .filter((list) => list.every((index, i) => index >= (list[i - 1] ?? 1)));

/** A cluster in which node n3 can show its clients any index. */
class Showing {
  readonly #cluster = new ScriptedCluster({ nodes: ['n1', 'n2', 'n3'] }, () => {});
  #applied = 0;

  get peer() {
    const peer = this.#cluster.host('n3').node?.raftReplica;
    if (!peer) throw new Error('n3 is down');
    return peer;
  }

  /** Advances the log to `index` and reads at n3. @returns the reply */
  show(client: string, index: number): NetworkBody {
    // The first entry is the leader's own. Nothing is applied before there is a leader.
    if (this.#applied === 0) {
      this.#cluster.lead('n1');
      this.#applied = 1;
    }
    for (; this.#applied < index; this.#applied += 1) {
      this.#ask('c9', 'n1', { type: 'write', key: 'x', value: this.#applied + 1 });
      this.#cluster.advance(300);
    }
    return this.#ask(client, 'n3', {
      type: 'ryw_read',
      key: 'x',
      last_write_index: index,
      prefer_follower: true,
    });
  }

  /** A read without a token. */
  read(client: string): NetworkBody {
    return this.#ask(client, 'n3', { type: 'ryw_read', key: 'x', prefer_follower: true });
  }

  #ask(client: string, node: string, body: NetworkBody): NetworkBody {
    const replies: NetworkBody[] = [];
    this.#cluster.request(client, node, body, (reply) => replies.push(reply));
    this.#cluster.advance(20);
    expect(replies).toHaveLength(1);
    return replies[0]!;
  }
}

describe('the sessions of a node', () => {
  it('remember for every client the same index as the chart, on every path', () => {
    for (const list of indices) {
      const sessions = new Sessions(10);
      const run = driverOf(sessionMachine).start(undefined);
      for (const index of list) {
        sessions.recordShownIndex('c1', index);
        sessions.recordShownIndex('c2', 3 - index);
        const { after } = run.step({ type: 'index.shown', index });
        expect(sessions.tokenOf('c1')).toBe(after.context.lastSeenIndex);
      }
      expect(sessions.size).toBe(2);
    }
  });

  it.each(growing)(
    'in a cluster remember the index that their replies have returned: %i, then %i',
    (...list) => {
      const cluster = new Showing();
      const run = driverOf(sessionMachine).start(undefined);
      for (const index of list) {
        const reply = cluster.show('c1', index);
        expect(reply).toMatchObject({ type: 'ryw_read_ok', served_by: 'n3', follower_applied_index: index });
        const { after } = run.step({ type: 'index.shown', index });
        expect(cluster.peer.sessions.tokenOf('c1')).toBe(after.context.lastSeenIndex);
        expect(cluster.read('c1').follower_applied_index).toBeGreaterThanOrEqual(after.context.lastSeenIndex);
        expect(cluster.peer.sessions.hasSession('c2')).toBe(false);
      }
    },
  );
});
