import type { TraceHeader, TraceRecord } from '../../core/trace/index.ts';
import { Recording } from '../../tools/ui/inspect/page/recording.ts';
import { isSameText } from './history.ts';
import type { RaftMembers } from './responses.ts';

/** The trace of one node, completed with what that node knows about the others. A page cannot reach them itself. */
export class NodeRecording extends Recording {
  readonly #self: string;

  constructor(self: string) {
    super();
    this.#self = self;
  }

  override begin(header: TraceHeader): void {
    super.begin({ ...header, isLive: true });
  }

  /** The trace has only one end of each message. The other end gets the same time. */
  override append(record: TraceRecord): void {
    if (record.kind !== 'send' && record.kind !== 'receive') return super.append(record);
    const { t, id, from = '', to = '', body } = record;
    // The page's own questions.
    if (body?.type.startsWith('members')) return;
    if (body === undefined) return super.append(record);
    super.append({ kind: 'send', t, id, from, to, body });
    super.append(
      this.world.nodes.get(to)?.up !== false
        ? { kind: 'receive', t, id }
        : { kind: 'lost', t, id, why: 'down' },
    );
  }

  /** A node ends its trace only when it stops. */
  override finish(): void {
    if (this.header !== null && !this.ended) this.#fault('crash', this.#self, 'does not respond');
    super.finish();
  }

  /** Records the roles of the other nodes, where they have changed. */
  showMembers({ leader, voters, learners, unreachable = [], match = {} }: RaftMembers): void {
    const own = this.world.nodes.get(this.#self)?.actors.get('raft')?.context;
    if (own === undefined || this.ended) return;
    for (const node of [...voters, ...learners].filter((name) => name !== this.#self)) {
      const known = this.world.nodes.get(node);
      if (unreachable.includes(node)) {
        if (known?.up !== false) this.#fault('crash', node, `does not respond to ${this.#self}`);
        continue;
      }
      if (known?.up === false) this.#fault('restart', node, 'responds again');
      const state = node === leader ? 'leader' : 'follower';
      // A new leader has a match index of 0 until the follower responds.
      const length = match[node] || undefined;
      const log =
        length === undefined
          ? {}
          : { log: { length }, commitIndex: Math.min(length, Number(own.commitIndex)) };
      const context = { term: own.term ?? null, ...log };
      const before = known?.actors.get('raft');
      if (isSameText([before?.state, before?.context], [state, context])) continue;
      const event = { type: `as ${this.#self} knows it` };
      super.append({
        kind: 'step',
        t: this.world.t,
        node,
        actor: 'raft',
        chart: 'raft',
        event,
        state,
        context,
      });
    }
  }

  #fault(fault: string, node: string, text: string): void {
    super.append({ kind: 'fault', t: this.world.t, fault, nodes: [node], text: `${node} ${text}` });
  }
}
