import { create, toBinary } from '@bufbuild/protobuf';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { encodeResult, formatContent, formatKey } from '../../../src/server/etcd/responses.ts';
import { RangeResponseSchema } from '../../../src/server/etcd/rpc_pb.ts';
import { runToEnd } from '../../../src/util/sliced.ts';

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

it('a response has the same bytes as with the generated code, for any numbers and values', () => {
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
  fc.assert(property);
});
