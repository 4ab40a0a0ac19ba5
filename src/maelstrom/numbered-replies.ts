import type { Wire } from '../runtime/ports.ts';
import type { CoreParts } from './protocol/replica.ts';

/**
 * The wire of a node that runs one of our solutions. Its chart and the I/O chart both reply to clients, and
 * docs/protocol.md promises one sequence of `msg_id`s, and no reply to a request without one.
 */
export class NumberedReplies implements Wire {
  readonly #wire: Wire;
  #nextMsgId = 0;

  constructor(wire: Wire) {
    this.#wire = wire;
  }

  /** Numbers a reply and sends it. Replies that precede `init_ok` have no `msg_id`, and are sent unchanged. */
  send(...[src, dest, body]: Parameters<Wire['send']>): void {
    this.#wire.send(src, dest, 'msg_id' in body ? { ...body, msg_id: this.#nextMsgId++ } : body);
  }

  /** Returns the parts for the solution's chart, with a wire on which it also talks to its peers and to `lin-kv`. */
  connect([id, nodes, disk, ports, ...rest]: CoreParts): CoreParts {
    const send: Wire['send'] = (src, dest, body) => {
      if (dest === 'lin-kv' || nodes.includes(dest)) this.#wire.send(src, dest, body);
      else if (body.in_reply_to !== undefined) this.send(src, dest, { ...body, msg_id: null });
    };
    return [id, nodes, disk, { ...ports, wire: { send } }, ...rest];
  }
}
