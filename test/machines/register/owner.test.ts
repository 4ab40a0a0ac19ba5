import { describe, expect, it } from 'vitest';
import {
  isOwn,
  MAX_NAMES,
  type Owner,
  ownActor,
  plausible,
  raisedFloor,
} from '../../../machines/register/owner.ts';

const OWNER: Owner = {
  node: 'n1',
  cluster: ['n1', 'n2', 'a@b'],
  lineage: {},
  incarnationId: 'k3x',
  floor: 0,
};
const ALONE: Owner = { ...OWNER, cluster: ['n1'] };
const namesIn = (names: readonly string[], owner: Owner, known: ReadonlyMap<string, number> = new Map()) =>
  plausible(
    names.map((name) => [name, 5]),
    known,
    owner,
  ).map(([name]) => name);

describe('the actors of a node', () => {
  it('contain the name and the incarnation of the node in a cluster, and only its name on a single node', () => {
    expect([1, 2, 3].map((n) => ownActor(OWNER, n))).toEqual(['n1@k3x', 'n1@k3x/2', 'n1@k3x/3']);
    expect([1, 2].map((n) => ownActor(ALONE, n))).toEqual(['n1', 'n1/2']);
  });

  it('belong to the node only during the same incarnation', () => {
    const names = ['n1@k3x', 'n1@k3x/12', 'n1@k3', 'n1@k3xy', 'n1@k3x/1', 'n1@k3x/', 'n2@k3x', 'c1'];
    expect(names.filter((name) => isOwn(OWNER, name))).toEqual(['n1@k3x', 'n1@k3x/12']);
    expect(isOwn(ALONE, 'c1')).toBe(true);
  });
});

describe('valid events in a context', () => {
  it('in a cluster, the events of any incarnation of its nodes are valid', () => {
    const names = [
      'n2@zz/2',
      'n2@0',
      'n1@old',
      'a@b@c',
      'n3@zz',
      'n2',
      'n2@',
      'n2@z z',
      'n2@zz/01',
      'n2@zz/1',
      'c1',
      '',
    ];
    expect(namesIn(names, OWNER)).toEqual(['a@b@c', 'n1@old', 'n2@0', 'n2@zz/2']);
  });

  it("the node's own events are valid up to the last number that it has issued", () => {
    const own = ['n1@k3x', 'n1@k3x/2'];
    expect(namesIn(own, OWNER)).toEqual([]);
    expect(
      namesIn(
        own,
        OWNER,
        new Map([
          ['n1@k3x', 5],
          ['n1@k3x/2', 4],
        ]),
      ),
    ).toEqual(['n1@k3x']);
  });

  it('on a single node, the events that the key has are valid, and others up to a limit', () => {
    const names = Array.from({ length: 30 }, (_, i) => `x${String(i).padStart(2, '0')}`);
    expect(namesIn(names, ALONE)).toEqual(names.slice(0, MAX_NAMES));
    const known = new Map([
      ['x29', 1],
      ['c1', 1],
    ]);
    expect(namesIn(names, ALONE, known)).toEqual([...names.slice(0, MAX_NAMES - 2), 'x29']);
  });
});

describe('the lower bound of event numbers', () => {
  it('increases by a random gap that the seed determines', () => {
    let now = { floor: 0, random: 7 };
    const steps: number[] = [];
    for (let i = 0; i < 1000; i += 1) {
      const next = raisedFloor(now.floor, now.random);
      steps.push(next.floor - now.floor);
      now = next;
    }
    expect(Math.min(...steps)).toBeGreaterThanOrEqual(4096);
    expect(Math.max(...steps)).toBeLessThan(8192);
    expect(new Set(steps).size).toBeGreaterThan(800);
    expect(raisedFloor(0, 7)).toEqual(raisedFloor(0, 7));
  });
});
