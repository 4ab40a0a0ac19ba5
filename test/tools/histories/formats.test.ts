import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { HistoryError, type Json, parseHistory, readHistory } from '../../../src/tools/histories/index.ts';
import { MORE, SOAK } from '../../support/more.ts';

const valueIn = (edn: string) => parseHistory(`{:type :invoke, :value ${edn}\n}`)[0]?.value;

describe('EDN', () => {
  it.each<[string, Json]>([
    ['[[:append :x 1] (:r "y" nil) #{true}]', [['append', 'x', 1], ['r', 'y', null], [true]]],
    ['[1; a comment with ] and " directly after a token\n2]', [1, 2]],
    ['["a ; b ] \\" é" \\" \\; \\( \\a \\newline]', ['a ; b ] " é', '"', ';', '(', 'a', '\n']],
    ['[1 #_2 #_ {:a [3]} 4]', [1, 4]],
    ['{:a #_:b 1, "n1" #{"n2"}, [1 2] 3}', { a: 1, n1: ['n2'], '[1,2]': 3 }],
    [
      '[#inst "never" #object[java.lang.Object 0x1f "x"] #a.Record{:b 1} #sorted#{1}]',
      ['never', ['java.lang.Object', '0x1f', 'x'], { b: 1 }, [1]],
    ],
    ['[7N 1.5M -2e3 1/2 ##Inf 9007199254740991]', [7, 1.5, -2000, '1/2', '##Inf', 9007199254740991]],
    [
      '[9007199254740993 -9007199254740993N]',
      [{ $integer: '9007199254740993' }, { $integer: '-9007199254740993' }],
    ],
    ['{"__proto__" {:a 1}}', JSON.parse('{"__proto__": {"a": 1}}')],
  ])('reads %s', (edn, value) => expect(valueIn(edn)).toEqual(value));

  it.each([
    ['{:type :ok :value [1 2}', 'line 3: has a "}", but the "[" of line 3 needs a "]"'],
    ['{:type :ok\n :value (1\n 2]}', 'line 5: has a "]", but the "(" of line 4 needs a ")"'],
    ['{:type :ok :value :process 0}', 'line 3: has a map in which a key has no value'],
    ['{:type :ok :value [1]\n{:type :ok}', 'line 3: is not EDN: the operation that begins here never ends'],
    ['{:type :ok :error "cut off', 'line 3: is not EDN: the operation that begins here never ends'],
    ['{:type :ok :error "\\q"}', 'line 3: is not EDN'],
    ['{:type :ok #_}', 'line 3: has a "#_" without a value after it'],
    ['{:type :ok}}', 'line 3: has a "}" that closes nothing'],
    ['INFO jepsen.util', 'line 3: is "INFO"; an event is a JSON object or an EDN map'],
    ['{:type :done}', 'line 3: field "type" is "done"; it must be one of invoke, ok, fail, info'],
    ['{:type :ok :process "c1"}', 'line 3: field "process" is "c1"; it must be an integer, or nemesis'],
    [`{:value ${'['.repeat(2000)}`, 'line 3: is nested more than 1000 levels deep'],
  ])('refuses %j with its line', (bad, message) => {
    const read = () => parseHistory(`; a comment\n{:type :invoke}\r\n${bad}\n`, 'h.edn');
    expect(read).toThrow(HistoryError);
    expect(read).toThrow(`h.edn ${message}`);
  });

  it('refuses a list that is cut off between two operations, and text after a list', () => {
    expect(() => parseHistory('\n[{:type :invoke}\n')).toThrow('line 2: has a "[" that is never closed');
    expect(() => parseHistory('[{:type :invoke}]\n{:type :ok}')).toThrow('line 2: has text after the end');
  });
});

describe('the layout of a file does not matter:', () => {
  const edn = [
    '{:type :invoke :value [12345678901234567890 "a\\\\"] ; no end }\n}',
    '#_{:type :fail}',
    '#jepsen.history.Op{:type :ok :value #{\\a}}',
  ];
  const json = [
    '{"type":"invoke","value":[12345678901234567890,"a\\\\"]}',
    '{\n "type": "ok", "value": ["a"] }',
  ];
  const texts = [
    edn.join('\n'),
    `\uFEFF(${edn.join('')}) ; the end`,
    `[${edn.join(',\n')}]`,
    json.join('\n'),
    `[\n${json.join(',')}\n]`,
  ];

  it.each(texts)('%j', (text) => {
    const whole = [...readHistory([text])];
    expect(whole.map(({ event }) => event)).toEqual([
      {
        index: 0,
        timeMs: 0,
        process: 0,
        type: 'invoke',
        f: 'txn',
        value: [{ $integer: '12345678901234567890' }, 'a\\'],
      },
      { index: 1, timeMs: 1, process: 0, type: 'ok', f: 'txn', value: ['a'] },
    ]);
    expect([...readHistory([...text])]).toEqual(whole);
    for (let cut = 1; cut < text.length; cut += 1)
      expect([...readHistory([text.slice(0, cut), text.slice(cut)])]).toEqual(whole);
  });

  it(
    'a corrupt text gives events or an error with a line, however it is cut',
    async () => {
      const outcomeOf = (chunks: readonly string[]) => {
        try {
          return [...readHistory(chunks)];
        } catch (error) {
          expect(error).toBeInstanceOf(HistoryError);
          expect((error as Error).message).toMatch(/^history line \d+: (?!.*Cannot read)/);
          return (error as Error).message;
        }
      };
      const corruption = fc.string({ unit: fc.constantFrom(...'{}[]()"\\;#_:N1a \n'), maxLength: 3 });
      await fc.assert(
        fc.property(
          fc.constantFrom(...texts),
          fc.nat(150),
          fc.nat(2),
          corruption,
          fc.nat(150),
          (text, at, removed, added, cut) => {
            const corrupt = text.slice(0, at) + added + text.slice(at + removed);
            expect(outcomeOf([corrupt.slice(0, cut), corrupt.slice(cut)])).toEqual(outcomeOf([corrupt]));
          },
        ),
        { numRuns: SOAK ? 2000 * MORE : 500 },
      );
    },
    60_000 * MORE,
  );
});

it("keeps Jepsen's indexes and times as far as they increase", () => {
  const text = `{:type :info :process :nemesis :f :start :index 10 :time 2000000}
    {:type :invoke :index 10 :time 1000000} {:type :ok} {:type :invoke :index 20 :time 3500000}`;
  expect(parseHistory(text).map(({ index, timeMs }) => [index, timeMs])).toEqual([
    [10, 2],
    [11, 2],
    [12, 2],
    [20, 3.5],
  ]);
});
