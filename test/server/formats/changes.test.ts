import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { decode } from '../../../src/core/wire/codec.ts';
import { FORMAT, PREVIOUS_FORMAT } from '../../../src/core/wire/format.ts';
import { servedProtocol } from '../../../src/server/wire/served-shapes.ts';
import { listComputedValues } from './computed-values.ts';
import { listDeclaredFields } from './declared-types.ts';
import { goldenPath, hashMigrations, listVersions, readManifest } from './golden.ts';
import { listShapes, recordMessages } from './messages.ts';
import { readReleases } from './released.ts';

const ADVICE = `format ${FORMAT} has changed. If it is released, raise FORMAT (docs/storage.md#change-a-released-format). Then: npm run fixtures`;

const readLines = (format: number, file: string) =>
  readFileSync(goldenPath(format, file), 'utf8').trimEnd().split('\n');

describe('the newest format has not changed', () => {
  it('in the types of stored data and messages', () => {
    expect(listDeclaredFields(), ADVICE).toEqual(readLines(FORMAT, 'fields.txt'));
  });

  it('in what nodes send and store', async () => {
    const known = new Set(readLines(FORMAT, 'messages.jsonl').flatMap(listShapes));
    const shapes = new Set((await recordMessages()).flatMap(listShapes));
    expect([...shapes].join()).toMatch(/item actor.*gossip/);
    expect(
      [...shapes].filter((shape) => !known.has(shape)),
      ADVICE,
    ).toEqual([]);
  });

  it('in computed keys, hashes and encodings', () => {
    expect(listComputedValues(), ADVICE).toEqual(readLines(FORMAT, 'computed.txt'));
  });

  it('in the SQL schema', () => {
    expect(hashMigrations(), ADVICE).toEqual(readManifest(FORMAT).migrations);
  });
});

it('runs beside the previous release', () => {
  expect(PREVIOUS_FORMAT).toBe(readReleases().at(-1)!.format);
});

describe.each(listVersions(PREVIOUS_FORMAT, FORMAT))('format %i', (format) => {
  it('has messages that a node accepts', () => {
    for (const line of readLines(format, 'messages.jsonl')) {
      const { src, body } = JSON.parse(line);
      const protocol = servedProtocol(body.type.startsWith('gossip.') ? 'lww-kv' : 'lin-kv');
      expect(decode(line, line.length, protocol), line).toMatchObject({
        message: { type: body.type, from: src },
      });
    }
  });
});
