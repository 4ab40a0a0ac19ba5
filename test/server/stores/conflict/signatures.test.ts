import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { MAX_COUNT } from '../../../../machines/register/owner.ts';
import { type ClockToken, MAX_ISSUED_LENGTH, parseToken } from '../../../../machines/session/token.ts';
import { ClusterMetadata, createMetadata } from '../../../../src/core/replica/gossip/cluster-metadata.ts';
import { MAX_ACTORS } from '../../../../src/core/replica/gossip/siblings-limit.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import {
  decodeContext,
  encodeContext,
  MAX_CONTEXT_BYTES,
} from '../../../../src/server/stores/conflict/contexts.ts';
import { Signer } from '../../../../src/server/stores/conflict/signer.ts';
import { encodeToken, eventsOf, verifyEvent } from '../../../../src/server/stores/conflict/tokens.ts';
import { MORE } from '../../../support/more.ts';

/** The scope of a node with one key. It has met its cluster if `id` is the name of that key. */
function createScope(id: string | null, name: string, secret: string, reachesAllMembers = true) {
  const metadata = new ClusterMetadata({ ...createMetadata(['n1']), id }, () => {});
  if (id !== null) metadata.addSigningKey(name, secret);
  const signer = new Signer(metadata, { name, secret }, () => reachesAllMembers);
  return { name: 'shop', metadata, signer, hasCredentials: true };
}

const SHOP = createScope('a', 'a', 'secret');
const OTHER = createScope('b', 'b', 'another secret');
/** A client knows everything but the secret. */
const FORGER = createScope('a', 'a', 'a guess');
const vectors = fc.array(fc.tuple(fc.string(), fc.integer({ min: 1, max: MAX_COUNT })), { size: 'medium' });

it('a context is valid only if it is unmodified, for its own key and in its own cluster', async () => {
  await fc.assert(
    fc.property(vectors, fc.string(), fc.nat(), (vector, key, number) => {
      const context = encodeContext(SHOP, key, vector);
      expect(decodeContext(SHOP, key, context)).toEqual(vector);
      expect(decodeContext(SHOP, `${key}x`, context)).toBe('wrong');
      for (const issuer of [OTHER, FORGER])
        expect(decodeContext(SHOP, key, encodeContext(issuer, key, vector))).toBe('wrong');
      // A client can compute the checksum of another key or vector.
      const copySignature = (forged: string) => forged.replace(/[^.]+$/, context.split('.')[3]!);
      expect(decodeContext(SHOP, `${key}x`, copySignature(encodeContext(FORGER, `${key}x`, vector)))).toBe(
        'wrong',
      );
      expect(
        decodeContext(SHOP, key, copySignature(encodeContext(FORGER, key, [...vector, ['n1', 1]]))),
      ).toBe('wrong');
      const at = number % context.length;
      const edited = context.slice(0, at) + (context[at] === 'A' ? 'B' : 'A') + context.slice(at + 1);
      for (const bad of [edited, context.slice(0, at), `${context}.`])
        expect(decodeContext(SHOP, key, bad)).toBe('wrong');
    }),
    { numRuns: 30 * MORE },
  );
});

it('a node that has not met its cluster trusts an intact context only if it has no credentials', () => {
  const guarded = createScope(null, 'own', 'own secret');
  const open = { ...guarded, hasCredentials: false };
  const context = encodeContext(SHOP, 'k', [['n1@a', 1]]);
  expect(decodeContext(guarded, 'k', context)).toBe('unknown');
  expect(decodeContext(open, 'k', context)).toEqual([['n1@a', 1]]);
  expect(decodeContext(open, 'other', context)).toBe('wrong');
  const long = Array.from({ length: 100 }, (_, i) => [`n1@x${i}`, 1] as const);
  expect(decodeContext(open, 'k', encodeContext(SHOP, 'k', long))).toBe('unknown');
  for (const count of [0, 1.5, MAX_COUNT + 1, 1e300])
    expect(decodeContext(open, 'k', encodeContext(FORGER, 'k', [['n1', count]]))).toBe('wrong');
});

it('what a node has signed before it met its cluster is valid afterwards', () => {
  const [cluster, node] = [createScope('a', 'a', 'secret'), createScope(null, '0', 'own secret')];
  const early = encodeContext(node, 'k', []);
  expect([node, cluster].map((scope) => decodeContext(scope, 'k', early))).toEqual([[], 'wrong']);
  node.metadata.merge(cluster.metadata.value);
  cluster.metadata.merge(node.metadata.value);
  expect([node, cluster].map((scope) => decodeContext(scope, 'k', early))).toEqual([[], []]);
  // A backup from before the meeting has only the cluster's key.
  expect(decodeContext(SHOP, 'k', encodeContext(node, 'k', []))).toEqual([]);
});

it("an unreachable member may have a key of its own, but not another cluster's", () => {
  const member = { ...createScope('a', 'a', 'secret', false), hasCredentials: false };
  const issuers = [createScope(null, 'own', 'own secret'), OTHER, FORGER];
  const results = issuers.map((issuer) => decodeContext(member, 'k', encodeContext(issuer, 'k', [])));
  expect(results).toEqual(['unknown', 'wrong', 'wrong']);
});

it('refuses a context above the limit, even with a signature', () => {
  const prng = new Prng(1);
  const vector = Array.from({ length: 3000 }, (_, i) => [`n1@a/${i}`, 1 + prng.below(2 ** 40)] as const);
  const context = encodeContext(SHOP, 'k', vector);
  expect(context.length).toBeGreaterThan(MAX_CONTEXT_BYTES);
  expect(decodeContext(SHOP, 'k', context)).toBe('wrong');
});

it('a token keeps its latest events, and fits in a cookie after many lost disks', () => {
  const events = Array.from({ length: 400 }, (_, i) => [`n1@lost${i}`, 5000] as const);
  const text = encodeToken(SHOP.signer, events, []);
  const token = parseToken(text) as ClockToken;
  expect(text.length).toBeLessThanOrEqual(MAX_ISSUED_LENGTH);
  expect(token.length).toBeGreaterThan(30);
  expect(eventsOf(token)).toEqual(events.slice(-token.length));
  const [actor, count, signature] = token[0]!;
  expect(verifyEvent(SHOP.signer, [actor, count, signature])).toBe('valid');
  expect(verifyEvent(SHOP.signer, [actor, count + 1, signature])).toBe('wrong');
  expect(verifyEvent(SHOP.signer, ['n2@lost', count, signature])).toBe('wrong');
  expect(verifyEvent(SHOP.signer, [actor, count, signature.replace('a.', '__proto__.')])).toBe('wrong');
});

it('a context with the maximum number of actors fits into the headers of a request', () => {
  const prng = new Prng(1);
  const vector = Array.from(
    { length: MAX_ACTORS },
    (_, i) => [`node-${i % 10}@k3x9a0b1c2d3e/${i}`, 1 + prng.below(2 ** 40)] as const,
  );
  expect(encodeContext(SHOP, 'k', vector).length).toBeLessThan(15_000);
});
