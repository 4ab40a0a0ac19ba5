// JSON wrote a `Uint8Array` as {"0":137,"1":80,…}, and rows and exports had a second copy. A screenshot suspended its actor.
import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import { assign, createMachine, emit, fromPromise, waitFor } from 'xstate';
import { bodyOf, RICH_JSON, revive, richText } from '../../../src/client/wire/rich-json.ts';
import { encodeView } from '../../../src/server/actors/model/record.ts';
import { Codec } from '../../../src/server/actors/model/values.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const KINDS = {
  Uint8Array: (buffer: ArrayBuffer) => new Uint8Array(buffer),
  Buffer: (buffer: ArrayBuffer) => Buffer.from(buffer),
  ArrayBuffer: (buffer: ArrayBuffer) => buffer,
  DataView: (buffer: ArrayBuffer) => new DataView(buffer),
  Int16Array: (buffer: ArrayBuffer) => new Int16Array(buffer),
  BigUint64Array: (buffer: ArrayBuffer) => new BigUint64Array(buffer),
};
const createBuffer = (length: number) => Uint8Array.from(randomBytes(length)).buffer;
const createAllKinds = () => Object.values(KINDS).map((create) => create(createBuffer(16)));

const vault = createMachine({
  types: {} as { events: { type: 'KEEP' | 'NOTHING'; file?: unknown } },
  context: {},
  on: {
    KEEP: {
      actions: [
        assign({ file: ({ event }) => event.file }),
        emit(({ event }) => ({ type: 'kept', file: event.file })),
      ],
    },
    NOTHING: { actions: () => {} },
  },
});

it.each(Object.entries(KINDS))('a %s takes the space of its Base64', (_, create) => {
  const buffer = createBuffer(30_000);
  const file = create(buffer);
  const toJson = vi.spyOn(Buffer.prototype, 'toJSON');
  onTestFinished(() => toJson.mockRestore());
  const codec = new Codec();
  const texts = [
    JSON.stringify(encodeView(codec, { value: 'a', status: 'active', context: { file } }, undefined, String)),
    codec.encode({ file }, String),
    codec.encode(new Map([['file', file]]), String),
    bodyOf({ files: [file] }, 'event').body,
    richText({ file }),
  ];
  for (const text of texts) {
    expect(text).toContain(Buffer.from(buffer).toString('base64'));
    expect(text.length).toBeLessThan(40_200);
  }
  expect(toJson).not.toHaveBeenCalled();
});

it('a view is stored without the rest of its buffer, and bytes that occur twice stay one object', () => {
  const codec = new Codec();
  const part = new Uint8Array(createBuffer(30_000)).subarray(5, 8);
  for (const value of [[part], [part, part]]) {
    const text = codec.encode(value, String);
    const copy = codec.decode(text) as Uint8Array[];
    expect(text.length).toBeLessThan(200);
    expect([copy, copy[0]?.buffer.byteLength]).toStrictEqual([value, 3]);
    expect(copy[0]).toBe(copy.at(-1));
  }
});

it('a browser, which has no Buffer, reads and writes the same form', () => {
  const bytes = new Uint8Array(createBuffer(9000));
  const [text, ofBuffer] = [richText({ bytes }), richText({ bytes: Buffer.from(bytes) })];
  vi.stubGlobal('Buffer', undefined);
  const results = [richText({ bytes }), revive(JSON.parse(text)), revive(JSON.parse(ofBuffer))];
  vi.unstubAllGlobals();
  expect(results).toStrictEqual([text, { bytes }, { bytes }]);
});

it('the client gets the stored class in responses, reads, histories and streams', async () => {
  const { client } = await ownNodes({ vault }, 1);
  const actor = client.actor('vault', 'a');
  await actor.create();
  const ref = await actor.ref();
  const file = {
    list: createAllKinds(),
    byName: new Map([['all', createAllKinds()]]),
    empty: Buffer.alloc(0),
  };
  const { context, emitted } = await actor.send({ type: 'KEEP', file });
  expect([context, emitted]).toStrictEqual([{ file }, [{ type: 'kept', file }]]);
  expect((await waitFor(ref, (snapshot) => snapshot.context.file)).context).toStrictEqual({ file });
  expect((await actor.send({ type: 'NOTHING' })).context).toStrictEqual({ file });
  expect((await actor.pause()).context).toStrictEqual({ file });
  expect((await actor.getSnapshot())?.context).toStrictEqual({ file });
  expect((await actor.history())[1]?.event).toStrictEqual({ type: 'KEEP', file });
});

it('an actor keeps a screenshot, and its export has the bytes once', async () => {
  const screenshot = new Uint8Array(createBuffer(400_000));
  const agent = createMachine({
    context: {},
    initial: 'looking',
    states: {
      looking: {
        invoke: {
          src: fromPromise(async () => screenshot),
          onDone: { target: 'waiting', actions: assign({ file: ({ event }) => event.output }) },
        },
      },
      waiting: {},
    },
  });
  const { client, ask } = await ownNodes({ agent }, 1);
  await client.actor('agent', 'a').create();
  await ask('GET', '/actors/agent/a?state=waiting&wait=60s');
  const { body } = await ask('GET', '/actors/agent/a/export');
  expect(JSON.stringify(body).length).toBeLessThan(540_000);
  const copy = async (id: string) => {
    await ask('PUT', `/actors/agent/${id}`, body);
    return (await client.actor('agent', id).getSnapshot())?.context.file;
  };
  const file = await copy('copy');
  expect([file.constructor, Buffer.compare(file, screenshot)]).toEqual([Uint8Array, 0]);
  body.snapshot.context.file = 'gone';
  expect(await copy('edited')).toBe('gone');
});

it('a node refuses bytes that are not Base64, or not of a binary class', async () => {
  const { ask } = await ownNodes({ vault }, 1);
  const send = async (kind: string, file: unknown) => {
    const event = { type: 'KEEP', file, $types: [[kind, 'file']] };
    return (await ask('POST', '/actors/vault/a', event, { 'content-type': RICH_JSON })).status;
  };
  for (const file of ['AQI', 'A*ID', 'AQ==AQ==', 'AQ D', { 0: 1 }])
    expect(await send('Uint8Array', file), JSON.stringify(file)).toBe(400);
  expect([await send('Int16Array', 'AQID'), await send('Array', 'AQID')]).toEqual([400, 400]);
  expect(await send('Uint8Array', 'AQID')).toBe(200);
  const text = new Codec().encode(new Set([Uint8Array.of(1)]), String).replace('Uint8Array', 'Function');
  expect(() => new Codec().decode(text)).toThrow('Function is not a binary class');
});
