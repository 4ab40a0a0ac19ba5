import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { readMessage, withId } from '../../../src/tools/processes/envelope.ts';

describe('parsing a message', () => {
  const message = { src: 'n1', dest: 'c1', body: { type: 'read_ok', in_reply_to: 1 } };

  test('a valid message is parsed unchanged', () => {
    const text = JSON.stringify(message);
    expect(readMessage(text)).toEqual({ message, text });
  });

  test("text after a message and raw control characters are accepted, as in Maelstrom's parser", () => {
    const odd = { ...message, body: { type: 'x', text: 'a\t}"' } };
    const text = JSON.stringify(odd);
    expect(readMessage(text + text)).toEqual({
      message: odd,
      text,
      oddity: expect.stringContaining('more text'),
    });
    expect(readMessage(text.replace('\\t', '\t'))).toEqual({
      message: odd,
      text,
      oddity: expect.stringContaining('control character'),
    });
  });

  test.each([
    ['', 'not JSON'],
    ['{"src":', 'not JSON'],
    ['[]', 'not a message'],
    ['null', 'not a message'],
    [JSON.stringify({ ...message, extra: 1 }), 'unknown field "extra"'],
    [JSON.stringify({ ...message, src: 2 }), '"src" is not a string'],
    [JSON.stringify({ ...message, dest: 3 }), '"dest" is not a string'],
    [JSON.stringify({ ...message, body: [] }), '"body" is not an object'],
    [JSON.stringify({ ...message, id: null }), '"id" is not an integer'],
  ])('%s is not a message', (line, problem) => {
    expect(readMessage(line)).toMatchObject({ problem: expect.stringContaining(problem) });
  });

  test('a long line is truncated in the error', () => {
    const read = readMessage('x'.repeat(100_000));
    expect('problem' in read && read.problem.length).toBeLessThan(400);
  });
});

test('a delivered message has exactly one id, wherever its sender wrote one, and the same body', async () => {
  const body = fc.dictionary(
    fc.constantFrom('id', 'a', '"id":'),
    fc.oneof(fc.jsonValue(), fc.constant('id')),
  );
  const names = fc.shuffledSubarray(['id', 'src', 'dest', 'body'], { minLength: 3 });
  await fc.assert(
    fc.property(body, names, fc.boolean(), (body, names, hasSpaces) => {
      const all = { id: -5, src: 'id', dest: 'n2', body };
      const message = Object.fromEntries(names.map((name) => [name, all[name as 'id']]));
      const text = JSON.stringify(message, null, hasSpaces ? 1 : 0).replaceAll('\n', '');
      const line = withId(text, 7, 'id' in message);
      expect(JSON.parse(line)).toEqual({ ...JSON.parse(text), id: 7 });
      expect(line.split('"id"').length - text.split('"id"').length).toBe('id' in message ? 0 : 1);
    }),
  );
});
