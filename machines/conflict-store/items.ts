import type { LwwEntry } from '../register/lww-entry.ts';
import type { Versions } from '../register/versions.ts';

/**
 * One key of the conflict store in one of the two modes, with all its content. Nodes compare and send items. `name`
 * is the canonical text of the key.
 */
export type Item =
  | { readonly kind: 'lww'; readonly name: string; readonly entry: LwwEntry }
  | { readonly kind: 'vv'; readonly name: string; readonly versions: Versions };
