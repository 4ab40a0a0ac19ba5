import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Codec, type StoredClass, Unstorable } from '../../../../src/server/actors/model/values.ts';
import { MORE } from '../../../support/more.ts';

/** Random values of real libraries must behave after several steps as they did before, or be refused. */

// The tests call these libraries as JavaScript does, and need none of their types.
const load = createRequire(import.meta.url);
const { ObjectId } = load('bson');
const dayjs = load('dayjs');
const Decimal = load('decimal.js');
const { DateTime } = load('luxon');
for (const plugin of ['utc', 'timezone']) dayjs.extend(load(`dayjs/plugin/${plugin}`));
for (const locale of ['de', 'ja']) load(`dayjs/locale/${locale}`);

type Value = ReturnType<typeof load>;

const RUNS = { numRuns: 100 * MORE };
const zones = fc.constantFrom('UTC', 'Europe/Berlin', 'America/St_Johns', 'Asia/Riyadh', 'Africa/Monrovia');
const times = fc.integer({ min: Date.UTC(1850, 0), max: Date.UTC(2100, 0) });

function createCodec(entry: StoredClass): Codec {
  const codec = new Codec();
  codec.register('Value', entry);
  return codec;
}

/** Returns a codec with the entry that the documentation gives for a library. */
function readEntry(library: string): Codec {
  return createCodec(readClass(library));
}

function readClass(library: string) {
  const page = readFileSync('docs/reference/machines.md', 'utf8');
  const [, entry] = new RegExp(`^\\| ${library} .*\\| \`(.*)\` *\\|$`, 'm').exec(page)!;
  const scope = { dayjs, DateTime, Decimal, ObjectId };
  return new Function(...Object.keys(scope), `return ${entry}`)(...Object.values(scope));
}

/** Must compile: a private constructor, and one of the type `Function`. */
class Hidden {
  private constructor() {}
}
({ class: Hidden, encode: String, decode: Object }) satisfies StoredClass;
({ class: {}.constructor, encode: String, decode: Object }) satisfies StoredClass;

function storeTwice(codec: Codec, value: unknown): Value {
  const store = (one: unknown) => codec.decode(codec.encode(one, String));
  return store(store(value));
}

async function expectKept(codec: Codec, values: fc.Arbitrary<Value>, observe: (value: Value) => unknown) {
  await fc.assert(
    fc.property(values, (value) => void expect(observe(storeTwice(codec, value))).toEqual(observe(value))),
    RUNS,
  );
}

function setMachineZone(zone: string): void {
  vi.stubEnv('TZ', zone);
  onTestFinished(() => void vi.unstubAllEnvs());
}

describe('Temporal', () => {
  const codec = createCodec(Temporal);
  const calendars = fc.constantFrom('iso8601', 'gregory', 'buddhist');
  const zoned = fc
    .tuple(times, fc.nat(999_999), fc.oneof(zones, fc.constant('-03:30')), calendars)
    .map(
      ([ms, ns, zone, calendar]) =>
        new Temporal.ZonedDateTime(BigInt(ms) * 1_000_000n + BigInt(ns), zone, calendar),
    );

  it('keeps each point in time', async () => {
    const conversions = fc.constantFrom<(at: Value) => Value>(
      (at) => at,
      (at) => at.toInstant(),
      (at) => at.toPlainDate(),
      (at) => at.toPlainTime(),
      (at) => at.toPlainDateTime(),
      (at) => at.toPlainDate().toPlainYearMonth(),
      (at) => at.toPlainDate().toPlainMonthDay(),
    );
    const values = fc.oneof(
      zoned,
      fc.tuple(zoned, conversions).map(([at, convert]) => convert(at)),
    );
    await expectKept(codec, values, (at) => [
      at.constructor,
      at.toString({ calendarName: 'always' }),
      at.epochNanoseconds,
    ]);
  });

  it('keeps each unit of a duration', async () => {
    const units = fc.array(fc.oneof(fc.constant(0), fc.nat()), { minLength: 10, maxLength: 10 });
    const durations = fc
      .tuple(units, fc.constantFrom(1, -1))
      .map(([counts, sign]) => new Temporal.Duration(...counts.map((count) => sign * count)));
    await expectKept(codec, durations, (span) => [
      `${span}`,
      span.seconds,
      span.milliseconds,
      span.microseconds,
      span.nanoseconds,
    ]);
  });

  it('refuses what `from` would not restore', () => {
    class Birthday extends Temporal.PlainDate {}
    const values = [
      new Temporal.PlainYearMonth(2027, 3, 'iso8601', 15),
      new Temporal.PlainMonthDay(3, 1, 'iso8601', 2027),
      Reflect.construct(Birthday, [2027, 3, 1]),
      Object.assign(new Temporal.PlainTime(), { note: 'midnight' }),
    ];
    for (const value of values) expect(() => codec.encode(value, String), `${value}`).toThrow(Unstorable);
  });
});

describe('the documented entry', () => {
  const dates = fc
    .tuple(
      fc.integer({ min: 0, max: Date.UTC(2100, 0) }),
      fc.constantFrom('en', 'de', 'ja'),
      fc.oneof(
        fc.constantFrom<(at: Value) => Value>(
          (at) => at,
          (at) => at.utc(),
          (at) => at.utcOffset(-210),
          () => dayjs('never'),
        ),
        zones.map((zone) => (at: Value) => at.tz(zone)),
        zones.map((zone) => (at: Value) => dayjs.tz(at.format('YYYY-MM-DD HH:mm'), zone).add(6, 'month')),
      ),
    )
    .map(([ms, locale, convert]) => convert(dayjs(ms)).locale(locale));

  it.each(['UTC', 'America/New_York'])(
    'for dayjs keeps the zone and the locale on a machine in %s',
    async (zone) => {
      setMachineZone(zone);
      await expectKept(readEntry('dayjs'), dates, (date) =>
        [date, date.add(5, 'month'), date.isValid() ? date.startOf('week') : date].map((at) => [
          +at,
          at.format('dddd YYYY-MM-DD HH:mm Z'),
        ]),
      );
    },
  );

  it('for dayjs keeps the instant and the offset on a machine in another zone', async () => {
    const codec = readEntry('dayjs');
    const observe = (at: Value) => [+at, at.format()];
    const property = fc.property(fc.integer({ min: Date.UTC(1990, 0), max: Date.UTC(2100, 0) }), (ms) => {
      setMachineZone('Asia/Kolkata');
      const dates = [dayjs(ms).utc(), dayjs(ms).tz('Europe/Berlin'), dayjs(ms).utcOffset(-210)];
      const [text, before] = [codec.encode(dates, String), dates.map(observe)];
      setMachineZone('UTC');
      expect((codec.decode(text) as Value[]).map(observe)).toEqual(before);
    });
    await fc.assert(property, { numRuns: 20 });
  });

  it('for dayjs reads what the entry for dayjs 1.11 has stored in Kolkata', () => {
    const stored = [
      [[1906545600000, -330, { locale: 'en', utc: true, x: {} }], '2030-06-01T12:00:00Z'],
      [
        [1906533000000, -330, { locale: 'en', utc: false, $offset: 120, x: { $timezone: 'Europe/Berlin' } }],
        '2030-06-01T14:00:00+02:00',
      ],
      [
        [1906513200000, -330, { locale: 'en', $offset: -210, x: { $localOffset: -330 } }],
        '2030-06-01T08:30:00-03:30',
      ],
    ];
    const { decode } = readClass('dayjs');
    for (const [data, text] of stored)
      expect([+decode(data), decode(data).format()]).toEqual([Date.UTC(2030, 5, 1, 12), text]);
  });

  it('for luxon keeps the zone, the locale and the calendar', async () => {
    const options = fc.record(
      {
        zone: fc.oneof(zones, fc.constantFrom('system', 'UTC+5:30', 'Nowhere/Unknown')),
        locale: fc.constantFrom('de-DE', 'ja', 'th-TH-u-nu-thai'),
        numberingSystem: fc.constant('arab'),
        outputCalendar: fc.constant('buddhist'),
        weekSettings: fc.constant({ firstDay: 3, minimalDays: 2, weekend: [1] }),
      },
      { requiredKeys: [] },
    );
    const values = fc.oneof(
      fc.tuple(times, options).map(([ms, given]) => DateTime.fromMillis(ms, given)),
      fc.string().map((text) => DateTime.fromISO(text)),
    );
    await expectKept(readEntry('luxon'), values, (at) => [
      [at.toISO(), at.zone?.type, at.locale, at.invalidReason, at.invalidExplanation],
      at.plus({ months: 5 }).startOf('week', { useLocaleWeeks: true }).toFormat('DDDD t ZZ'),
    ]);
  });

  it('for decimal.js keeps the digits, and the settings of a clone', async () => {
    const config = fc.record({
      precision: fc.integer({ min: 1, max: 60 }),
      rounding: fc.nat(8),
      toExpPos: fc.nat(30),
      modulo: fc.nat(9),
    });
    const classes = fc.oneof(
      fc.constant(Decimal),
      config.map((given) => Decimal.clone({ ...given })),
    );
    const numbers = fc.oneof(
      fc.double(),
      fc.bigInt().map((digits) => `${digits}e-20`),
    );
    const values = fc.tuple(classes, numbers).map(([Class, number]) => new Class(number));
    await expectKept(readEntry('decimal.js'), values, (n) => [
      n.constructor === Decimal,
      ...[n, n.div(7), n.mod(-3)].map((one) => one.valueOf()),
    ]);
  });

  it("for MongoDB's ObjectId keeps its bytes", async () => {
    const ids = fc.uint8Array({ minLength: 12, maxLength: 12 }).map((bytes) => new ObjectId(bytes));
    await expectKept(readEntry('mongodb 7.10 *\\| `ObjectId`'), ids, (id) => [
      id instanceof ObjectId,
      id.toHexString(),
    ]);
  });
});

describe.each([Uint8Array, Float64Array, ArrayBuffer, DataView])('a value that extends %o', (Base: Value) => {
  class Digest extends Base {}
  const create = (Class: Value) => new Class(Base === DataView ? new ArrayBuffer(8) : 8);

  it('by a subclass needs encode and decode', () => {
    expect(() => new Codec().encode(create(Digest), String)).toThrow('it is an instance of Digest');
    expect(() => createCodec(Digest)).toThrow('do not show all of its state');
    const codec = createCodec({ class: Digest, encode: () => 0, decode: () => create(Digest) });
    expect(storeTwice(codec, create(Digest))).toBeInstanceOf(Digest);
  });

  it('by a field is refused', () => {
    const value = Object.assign(create(Base), { name: 'scan' });
    expect(() => new Codec().encode(value, String)).toThrow('has the field "name"');
  });
});

it.each([
  ['lastIndex', Object.assign(/a/g, { lastIndex: 1 })],
  ['resizable', Reflect.construct(ArrayBuffer, [1, { maxByteLength: 2 }])],
])('a built-in value is refused if its %s would be lost', (state, value) => {
  expect(() => new Codec().encode(value, String)).toThrow(state);
});
