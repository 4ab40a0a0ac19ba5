import { create, toBinary } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { runToEnd } from '../../../src/core/util/sliced.ts';
import { encodeResult, formatContent, formatKey } from '../../../src/server/etcd/responses.ts';
import { RangeResponseSchema } from '../../../src/server/etcd/rpc_pb.ts';
import { freePorts } from '../../support/ports.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

const count = fc.maxSafeNat();
const bytes = fc
  .uint8Array({ maxLength: 200, size: 'max' })
  .map((array) => Buffer.from(array).toString('latin1'));
const content = fc.oneof(
  fc.record({ value: bytes, encoding: fc.constant('binary' as const) }),
  fc.record({ value: bytes.map(btoa), encoding: fc.constant('base64' as const) }),
  fc.record({
    value: fc.string({ unit: 'binary', maxLength: 200, size: 'max' }),
    encoding: fc.constant('text' as const),
  }),
  fc.record({ value: fc.constantFrom(null, '', 1.5), encoding: fc.constant(null) }),
);
const lease = fc.option(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String));
const item = fc
  .tuple(
    content,
    fc.record({ key: bytes.map((key) => `k${key}`), written: count, created: count, version: count, lease }),
  )
  .map(([given, fields]) => ({ ...given, ...fields }));
const id = fc.bigInt(0n, 2n ** 64n - 1n);
const header = fc.record({
  clusterId: id,
  memberId: id,
  revision: count.map(BigInt),
  raftTerm: count.map(BigInt),
});

it('a response has the same bytes as with the generated code, for any numbers and values', async () => {
  const property = fc.property(header, fc.array(item), count, fc.boolean(), (header, items, count, more) => {
    const encoded = runToEnd(encodeResult(header, { type: 'get', revision: 1, items, count, hasMore: more }));
    const kvs = items.map((one) => ({
      key: formatKey(one.key),
      value: formatContent(one),
      createRevision: BigInt(one.created),
      modRevision: BigInt(one.written),
      version: BigInt(one.version),
      lease: BigInt(one.lease ?? 0),
    }));
    const expected = create(RangeResponseSchema, { header, kvs, more, count: BigInt(count) });
    expect(encoded).toEqual(Buffer.from(toBinary(RangeResponseSchema, expected)));
  });
  await fc.assert(property);
});

it('large values of all encodings come back from the disk of a member as they were written', async () => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2', 'n3']);
  const address = `127.0.0.1:${await freePorts(1)}`;
  await Promise.all([cluster.run('n1', '--etcd', address), cluster.run('n2'), cluster.run('n3')]);
  await cluster.ready('n1');
  const call = async (path: string, request: object) => {
    const response = await fetch(`http://${address}/v3/kv/${path}`, {
      method: 'POST',
      body: JSON.stringify(request),
    });
    return (await response.json()) as { readonly kvs: readonly { readonly value: string }[] };
  };
  const texts = ['ascii', 'é', '漢', '\0\x01'].map((units) => units.repeat(600));
  const values = [...texts, JSON.stringify(texts)].map((text) => Buffer.from(text).toString('base64'));
  for (const [i, value] of values.entries()) await call('put', { key: btoa(`k${i}`), value });
  for (const [i, text] of texts.entries()) await cluster.ask('n1', 'PUT', `/kv/kjson${i}`, text);
  await cluster.ask('n1', 'POST', '/compact', {});
  await cluster.stop('n1');
  await cluster.run('n1', '--etcd', address);
  await cluster.ready('n1');
  const { kvs } = await call('range', { key: btoa('k'), range_end: btoa('l') });
  const jsonValues = texts.map((text) => Buffer.from(JSON.stringify(text)).toString('base64'));
  expect(kvs.map(({ value }) => value)).toEqual([...values, ...jsonValues]);
});
