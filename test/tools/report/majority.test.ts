import { describe, expect, it } from 'vitest';
import type { FaultBand } from '../../../src/tools/faults/fault.ts';
import { majorityShare } from '../../../src/tools/report/summary.ts';

const NODES = ['n1', 'n2', 'n3'];
const LOAD = { fromMs: 100, toMs: 1100 };

function band(fault: FaultBand['fault'], nodes: readonly string[], fromMs: number, toMs: number | null) {
  return { fault, nodes, fromMs, toMs, text: '' };
}

/** The partition of one node in both directions. */
function isolated(node: string, fromMs: number, toMs: number) {
  const others = NODES.filter((other) => other !== node);
  return others.flatMap((other) => [
    { src: node, dest: other, fromMs, toMs },
    { src: other, dest: node, fromMs, toMs },
  ]);
}

describe('the time with a majority', () => {
  it('is the whole time while at most one of three nodes is unavailable, for any reason', () => {
    const faults = [band('kill', ['n1'], 200, 300), band('pause', ['n2'], 300, 400)];
    expect(majorityShare(NODES, faults, isolated('n3', 400, 600), LOAD)).toBe(1);
  });

  it('excludes the time in which a killed node and a partition isolate every node, and the time outside the load', () => {
    const faults = [band('kill', ['n1'], 0, 500)];
    expect(majorityShare(NODES, faults, isolated('n3', 300, 700), LOAD)).toBeCloseTo(0.8);
    expect(majorityShare(NODES, [band('kill-all', NODES, 0, null)], [], LOAD)).toBe(0);
    expect(majorityShare(NODES, [band('slow-disk', NODES, 0, null)], [], LOAD)).toBe(1);
  });

  it('is unknown when the members changed', () => {
    expect(majorityShare(NODES, [band('membership', ['n4'], 200, 300)], [], LOAD)).toBeNull();
  });
});
