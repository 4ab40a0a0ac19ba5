import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'actorum/client';
import { startNode } from 'actorum/node';
import { check } from 'actorum/testing';
import { expect, it, onTestFinished } from 'vitest';
import scenario, { list } from './list.ts';

it('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
}, 60_000);

it('clears a finished list after 14 days', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'list-'));
  const node = await startNode({ dataDir, http: '127.0.0.1:0', logLevel: 'error', actors: { list } });
  const cluster = connect([node.url]);
  onTestFinished(async () => {
    cluster.close();
    await node.stop();
    rmSync(dataDir, { recursive: true });
  });
  const actor = cluster.actor<typeof list>('list', 'ours');
  await actor.send({ type: 'ADD', text: 'milk' });
  expect(await actor.send({ type: 'MARK', id: 1, done: true })).toMatchObject({ value: 'finished' });
  expect(await actor.fire()).toMatchObject({ value: 'empty', context: { items: [] } });
}, 60_000);
