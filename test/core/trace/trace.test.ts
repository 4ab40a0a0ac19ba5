import { describe, expect, it } from 'vitest';
import { catalogue } from '../../../machines/index.ts';
import {
  CHART_IDS,
  TRACE_FORMAT,
  TRACE_VERSION,
  type TraceHeader,
  type TraceRecord,
} from '../../../src/core/trace/format.ts';
import { parseHeader, parseRecord } from '../../../src/core/trace/reader.ts';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { drawOptions, simulatedNodes } from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';
import { recordsOf } from './records.ts';

const HEADER: TraceHeader = {
  format: TRACE_FORMAT,
  version: TRACE_VERSION,
  program: 'actorum 0',
  ran: 'sim',
  command: 'actorum sim --seed 3',
  seed: 3,
  nodes: ['n1', 'n2', 'n3'],
  time: 'virtual',
  charts: ['raft'],
};

describe('a trace', () => {
  const options = { ...drawOptions(60), seconds: 3, nodes: 3 };
  const records = recordsOf(options);

  it('is unchanged after it was written and read', () => {
    expect(parseHeader(JSON.stringify(HEADER))).toEqual(HEADER);
    expect(records.map((record) => parseRecord(JSON.stringify(record)))).toEqual(records);
  });

  it('is identical for the same seed, and does not change the run', () => {
    expect(JSON.stringify(recordsOf(options))).toBe(JSON.stringify(records));
    expect(new LogRun(options, undefined, () => true).run().traceHash).toBe(
      new LogRun(options).run().traceHash,
    );
  });

  it('is ordered by time, and refers for every received or lost message to a sent one', () => {
    const sent = new Set<number>();
    let latest = 0;
    for (const record of records) {
      expect(record.t).toBeGreaterThanOrEqual(latest);
      latest = record.t;
      if (record.kind === 'send') {
        expect(sent.has(record.id)).toBe(false);
        sent.add(record.id);
      }
      if (record.kind === 'receive' || record.kind === 'lost') expect(sent.has(record.id)).toBe(true);
    }
    expect(sent.size).toBeGreaterThan(100);
  });

  it('contains every kind of fault, and all crashes and restarts', () => {
    const stormy = recordsOf({
      ...drawOptions(60),
      seconds: 10,
      nodes: 5,
      nemesis: readNemesis('kill@1,pause@1,partition@1,loss:0.1,transfer@1'),
    });
    const faults = stormy.flatMap((record) => (record.kind === 'fault' ? [record] : []));
    const names = new Set(faults.map(({ fault }) => fault));
    expect([...names].sort()).toEqual([
      'crash',
      'heal',
      'loss',
      'loss-end',
      'partition',
      'pause',
      'recovery',
      'restart',
      'resume',
      'transfer',
    ]);
    for (const { fault, cut, nodes } of faults) {
      if (fault === 'partition') expect(cut?.length).toBeGreaterThan(0);
      if (fault === 'crash' || fault === 'restart') expect(nodes).toHaveLength(1);
    }
    const why = new Set(stormy.flatMap((record) => (record.kind === 'lost' ? [record.why] : [])));
    expect([...why].sort()).toEqual(['down', 'loss', 'partition']);
    expect(stormy.at(-1)).toMatchObject({ kind: 'verdict', verdict: 'ok' });
  });

  it('contains only the nodes of the simulation', () => {
    const known = simulatedNodes(options);
    for (const record of records) if (record.kind === 'step') expect(known).toContain(record.node);
  });
});

describe('the reader', () => {
  const step: TraceRecord = {
    kind: 'step',
    t: 1,
    node: 'n1',
    actor: 'raft',
    chart: 'raft',
    event: { type: 'started' },
    state: { follower: 'waiting' },
    context: { term: 0 },
  };

  it.each([
    ['', 'is not a trace: its first line has no "format":"actorum-trace"'],
    ['{"format":"other"}', 'is not a trace: its first line has no "format":"actorum-trace"'],
    ['not json', 'is not a trace: its first line has no "format":"actorum-trace"'],
    [JSON.stringify({ ...HEADER, version: 1 }), 'is a trace of version 1; this program reads version 2'],
    [
      JSON.stringify({ ...HEADER, nodes: 'n1' }),
      'has a corrupt header: "ran" must be a string, "nodes" and "charts" lists of strings',
    ],
  ])('rejects a file that begins with %j', (first, problem) => {
    expect(parseHeader(first)).toEqual({ problem });
  });

  it.each([
    ['{"kind":"step","t":1,"no', 'is not JSON'],
    ['[1,2]', 'is JSON but not a record'],
    ['{"kind":"song","t":1}', 'is a record of the unknown kind "song"'],
    [
      '{"kind":"send","t":1,"id":7,"from":"n1"}',
      'is a corrupt record: {"kind":"send","t":1,"id":7,"from":"n1"}',
    ],
    [JSON.stringify({ ...step, t: 'soon' }), expect.stringMatching(/^is a corrupt record: /)],
  ])('explains what is wrong with the line %s', (line, problem) => {
    expect(parseRecord(line)).toEqual({ problem });
  });
});

it('the header of a trace lists the charts of the catalogue', () => {
  expect(CHART_IDS).toEqual(catalogue.map(({ machine }) => machine.id));
});
