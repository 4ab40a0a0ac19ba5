import { type ClusterFormat, FULL_STOP_ADVICE } from '../../core/wire/index.ts';
import type { Handshake } from './handshake.ts';

export type FormatAgreementDependencies = {
  readonly id: string;
  readonly format: ClusterFormat;
  /** The handshakes of the open connections from members. */
  listHandshakes(): readonly Handshake[];
};

const GUIDE = '(docs/upgrades.md)';

/**
 * Lets connected nodes agree on the cluster format (docs/storage.md#formats). A node announces its format on each
 * connection before it sends a message in that format. The receiver adopts the format, or closes the connection.
 */
export class FormatAgreement {
  readonly #deps: FormatAgreementDependencies;

  constructor(deps: FormatAgreementDependencies) {
    this.#deps = deps;
  }

  /** Raises the format to the newest one that all `members` support. Does nothing while one is not connected. */
  decide(members: readonly string[]): void {
    const { id, format, listHandshakes } = this.#deps;
    const handshakes = listHandshakes();
    const isPresent = (member: string) => member === id || handshakes.some(({ from }) => from === member);
    if (!members.every(isPresent)) return;
    format.raise(Math.min(format.supported.newest, ...handshakes.map(({ newestFormat }) => newestFormat)));
  }

  /** Adopts the format in a peer's handshake. Returns why the nodes cannot work together, or null. */
  meet({ from, format: theirs, newestFormat }: Handshake): string | null {
    const { id, format } = this.#deps;
    if (theirs < format.supported.oldest)
      return `${from} writes format ${theirs}, and ${id} runs only beside format ${format.supported.oldest} or later: ${FULL_STOP_ADVICE}`;
    if (newestFormat < format.current) return describeOutdated(from, id, format.current);
    return this.adopt(from, theirs);
  }

  /** Adopts the format that a peer has announced. Returns why this node must not take its messages, or null. */
  adopt(peer: string, announced: number): string | null {
    const { id, format, listHandshakes } = this.#deps;
    if (announced <= format.current) return null;
    if (announced > format.supported.newest) return describeOutdated(id, peer, announced);
    // A node that has run alone may have a newer format than the cluster. It must not lock a member out.
    const outdated = listHandshakes().find(({ newestFormat }) => newestFormat < announced);
    if (outdated !== undefined) return describeOutdated(outdated.from, peer, announced);
    format.raise(announced);
    return null;
  }
}

function describeOutdated(reader: string, writer: string, format: number): string {
  return `${writer} writes format ${format}, which ${reader} cannot read: upgrade actorum on ${reader} ${GUIDE}`;
}
