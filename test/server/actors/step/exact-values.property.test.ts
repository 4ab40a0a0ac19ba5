import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { bodyOf, plainText, revive, richText } from '../../../../src/client/wire/rich-json.ts';
import { Codec, type Refs } from '../../../../src/server/actors/model/values.ts';
import { listExactValues, restoreNonJsonValues } from '../../../../src/server/actors/step/exact-values.ts';
import { MORE } from '../../../support/more.ts';
import { buildGraph, CLASSES, describeGraph, Labelled, recipes } from '../../support/random-values.ts';

const codec = new Codec();
for (const [name, entry] of Object.entries(CLASSES)) codec.register(name, entry);
const NO_REFS: Refs = { addressOf: () => undefined, refOf: () => undefined };

/** How an export reaches an import: as plain JSON, or through the client and the server, which both revive it. */
const TRANSPORTS = {
  plain: (root: object) => JSON.parse(plainText(root)),
  revived: (root: object) => {
    const exported = revive(JSON.parse(richText(root)), { isExport: true });
    return revive(JSON.parse(bodyOf(exported, '').body), { isExport: true, onFault: () => {} });
  },
};

function copy(context: object, transport: (root: object) => { context: object }): object {
  const values = listExactValues(codec, { context }, NO_REFS);
  const root = transport({ context });
  if (values !== undefined) restoreNonJsonValues(codec, root, JSON.parse(JSON.stringify(values)), NO_REFS);
  return root.context;
}

it.each(Object.entries(TRANSPORTS))(
  'an export keeps any graph of values as %s JSON',
  async (_, transport) => {
    await fc.assert(
      fc.property(recipes, (recipe) => {
        const context = buildGraph(recipe);
        expect(describeGraph(copy(context, transport))).toBe(describeGraph(context));
      }),
      { numRuns: 1000 * MORE },
    );
  },
);

it('an export keeps an instance whose `toJSON` omits it, or depends on its field', () => {
  const context = { first: new Labelled(), omitted: new Labelled(), unset: undefined, all: [new Labelled()] };
  expect(describeGraph(copy(context, TRANSPORTS.plain))).toBe(describeGraph(context));
});

it('an import respects a value that was written into an omitted field', () => {
  expect(copy({ omitted: new Labelled() }, () => ({ context: { omitted: 1 } }))).toEqual({ omitted: 1 });
});

it.each([Number.NaN, 5n, Uint8Array.of(1), Buffer.of(1)])(
  'an event keeps the result %o of a `toJSON`',
  (amount) => {
    const fields = { amount: { toJSON: () => amount } };
    expect(revive(JSON.parse(bodyOf(fields, 'event').body))).toStrictEqual({ amount });
    expect(() => bodyOf(fields, 'context')).toThrow('context.amount is an object with toJSON');
  },
);
