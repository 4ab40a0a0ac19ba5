import { describe, expect, it } from 'vitest';
import { greeting } from '../../src/transport/greeting.ts';
import { Handshake } from '../../src/transport/handshake.ts';

const REFUSED = expect.stringContaining('share no admin token');

/** One end of a connection, with the lines that it has sent. */
function endOf(from: string, to: string, secrets: readonly string[] | null) {
  const said: [word: string, value: unknown][] = [];
  const handshake = new Handshake({ say: (word, value) => said.push([word, value]) }, secrets);
  const own = greeting({ cluster: 'test', from, to, start: 's', lane: 'main', addresses: {} });
  return { said, handshake, own, line: (place: number) => said.at(place) as (typeof said)[number] };
}

/** Lets n1 connect to n2, until n1 has sent its greeting. */
function begin(first: readonly string[] = ['secret'], second = first) {
  const [n1, n2] = [endOf('n1', 'n2', first), endOf('n2', 'n1', second)];
  n1.handshake.open(n1.own);
  n2.handshake.hear(...n1.line(0));
  n1.handshake.hear(...n2.line(0));
  return { n1, n2 };
}

describe('the handshake of two nodes', () => {
  it('needs one common secret, and sends none', () => {
    const { n1, n2 } = begin(['old secret', 'new secret'], ['new secret', 'next secret']);
    expect(n2.handshake.hear(...n1.line(1))).toMatchObject(n1.own);
    n2.handshake.greet(n2.own);
    expect(n1.handshake.hear(...n2.line(1))).toMatchObject(n2.own);
    expect(JSON.stringify([n1.said, n2.said])).not.toContain(' secret');
  });

  it.each([
    [['one'], ['other']],
    [[], []],
  ])('fails at both ends with the secrets %j and %j', (first, second) => {
    const { n1, n2 } = begin(first, second);
    expect(n2.handshake.hear(...n1.line(1))).toEqual(REFUSED);
    n2.handshake.greet(n2.own);
    expect(n1.handshake.hear(...n2.line(1))).toEqual(REFUSED);
  });

  it.each([
    [['secret'], null],
    [null, ['secret']],
  ])('fails if only one node has a secret: %j and %j', (first, second) => {
    const n1 = endOf('n1', 'n2', first);
    n1.handshake.open(n1.own);
    expect(endOf('n2', 'n1', second).handshake.hear(...n1.line(0))).toEqual(REFUSED);
  });

  it('refuses the recorded lines of another connection', () => {
    const { n1 } = begin();
    const { handshake } = endOf('n2', 'n1', ['secret']);
    handshake.hear(...n1.line(0));
    expect(handshake.hear(...n1.line(1))).toEqual(REFUSED);
  });

  it.each(['cluster', 'from', 'to'])('refuses a proof that was made for another "%s"', (field) => {
    const { n1, n2 } = begin();
    const forged = { ...(n1.line(1)[1] as object), [field]: 'n3' };
    expect(n2.handshake.hear('greeting', forged)).toEqual(REFUSED);
  });
});
