import type { VersionVector } from '../clocks/version-vector.ts';

/** A token of the conflict store. `cluster` is empty if the issuing node had not learnt the cluster's id. */
export type ClockToken = { readonly cluster: string; readonly events: VersionVector };

/** What a session has seen: a log index, or a node clock. A new session has the index 0 on every store. */
export type SessionToken = number | ClockToken;

/** Browsers limit a cookie to 4,096 bytes, including its name. */
export const MAX_TOKEN_LENGTH = 4000;

const INDEX_PATTERN = /^\d{1,16}$/;
const CLOCK_PATTERN = /^\w*~(?:[\w.!-]+@\w+:[1-9]\d{0,15}~)*$/;

/** Returns a text such as `17` or `k3x~n1@k3x:5120~n2@p7q:9311~`. A cookie needs no escapes for it. */
export function formatToken(token: SessionToken): string {
  if (typeof token === 'number') return String(token);
  return `${token.cluster}~${token.events.map(([actor, count]) => `${actor}:${count}~`).join('')}`;
}

/** The inverse of `formatToken`. Returns null for any other text, in time linear in at most `MAX_TOKEN_LENGTH`. */
export function parseToken(text: string): SessionToken | null {
  if (INDEX_PATTERN.test(text)) return Number.isSafeInteger(Number(text)) ? Number(text) : null;
  if (text.length > MAX_TOKEN_LENGTH || !CLOCK_PATTERN.test(text)) return null;
  const [cluster = '', ...entries] = text.slice(0, -1).split('~');
  const events = entries.map((entry) => {
    const colon = entry.indexOf(':');
    return [entry.slice(0, colon), Number(entry.slice(colon + 1))] as const;
  });
  return events.every(([, count]) => Number.isSafeInteger(count)) ? { cluster, events } : null;
}

/** Whether two cluster ids are both known, and differ. */
export function isOtherCluster(one: string, other: string): boolean {
  return one !== other && one !== '' && other !== '';
}
