import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { EXPORT_VERSION } from '../../../src/server/actors/step/export.ts';
import { archivePath, listVersions } from './golden.ts';
import { exportSample, REPORT, startSampleNode } from './sample-export.ts';

const readExport = (version: number) => readFileSync(archivePath('export', version), 'utf8');

async function importText(body: string) {
  const node = await startSampleNode();
  onTestFinished(() => node.stop());
  const response = await node.fetch(
    new Request('http://localhost/actors/sample/copy', { method: 'PUT', body }),
  );
  return { node, status: response.status, text: await response.text() };
}

it.each(listVersions(1, EXPORT_VERSION))(
  'an export of version %i keeps its values and its timer',
  async (version) => {
    const { node, status, text } = await importText(readExport(version));
    expect(status, text).toBe(201);
    expect(await node.send('sample', 'copy', { type: 'REPORT' })).toMatchObject({
      value: 'waiting',
      context: { report: REPORT },
    });
    await node.advance('1 minute');
    expect(await node.get('sample', 'copy')).toMatchObject({ value: 'late' });
  },
);

it('the newest version of exports has not changed', async () => {
  const advice =
    'raise EXPORT_VERSION, and BACKUP_VERSION if values are encoded differently (docs/storage.md#change-backups-or-exports)';
  expect(await exportSample(), advice).toBe(readExport(EXPORT_VERSION));
});

it.each([
  ['newer', '"exportVersion":1', `"exportVersion":${EXPORT_VERSION + 1}`, 'upgrade actorum on the nodes'],
  ['older', '"tagged":', '"text":', 'delete this field, and import the rest'],
])('the refusal of a %s export says what to do', async (_, search, replacement, advice) => {
  const { status, text } = await importText(readExport(1).replace(search, replacement));
  expect([status, text]).toEqual([400, expect.stringContaining(advice)]);
});
