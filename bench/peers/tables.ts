import { type Column, markdown } from '../script.ts';

/** The names of systems and of loads. */
export const WHAT = {
  keys: 'keys, 3 nodes',
  grpc: 'keys over gRPC, 3 nodes',
  etcd: 'etcd, 3 nodes',
  oneNode: 'actors, 1 node',
  threeNodes: 'actors, 3 nodes',
  oneWorker: 'actors, PostgreSQL, 1 worker',
  twoWorkers: 'actors, PostgreSQL, 2 workers',
  rowPerActor: 'XState, a row per actor',
  dbos: 'DBOS',
  distantWorker: 'actors, PostgreSQL 1 ms away',
  distantDbos: 'DBOS, PostgreSQL 1 ms away',

  sockets: '64 sockets',
  oneSocket: 'one socket',
  reads: 'linearizable reads',
  watchers: 'puts to 1,000 watchers',
  program: 'actorum/client',
  oneActor: 'one actor',
  uniqueKeys: 'unique idempotency keys',
  orders: 'orders of 2 kB',
  busy: '1 ms per event',
  medium: '2 kB',
  mediumAtRate: '2 kB at the fixed rate',
  large: '20 kB',
  rewritten: '2 kB, all rewritten',
  uncached: '2 kB, beyond the cache',
} as const;

/** The workflows of workflows.ts. `target` is the ratio of calls per second to DBOS. */
export const WORKFLOWS = [
  { what: '5 calls in sequence, 64 clients', type: 'sequence', size: 5, clients: 64, target: 1.4 },
  { what: '1,000 calls in sequence', type: 'sequence', size: 1000, clients: 1, target: 0.25 },
  { what: '100 promises at once', type: 'promises', size: 100, clients: 1, target: 1 },
  { what: '1,000 promises at once', type: 'promises', size: 1000, clients: 1, target: 0.5 },
  { what: '100 child machines', type: 'children', size: 100, clients: 1, target: 1.5 },
  { what: '1,000 child machines', type: 'children', size: 1000, clients: 1, target: 1 },
] as const;

/** Those with a distant database. One client waits for every round trip, whereas many overlap theirs. */
export const DISTANT_WORKFLOWS = [
  WORKFLOWS[0],
  { what: '100 calls in sequence', type: 'sequence', size: 100, clients: 1, target: 1 },
] as const;

/** The workloads of store.ts, each with its target as a ratio to etcd's rate. */
export const STORE_TARGETS = {
  create: 0.7,
  update: 0.55,
  'update, one client': null,
  get: 0.4,
  count: 0.5,
  'first 500 keys': 0.5,
  'keys only': 0.7,
  'list all': 0.5,
  '100 watchers of a prefix': 0.7,
  'renew leases': 0.25,
  'delete all': 0.4,
} as const;

type Figures = {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly rssMb: number;
  readonly anonymousMb: number;
  readonly failed: number;
};

/** CPU times are per completed operation. That of the servers includes that of the database. */
export type LoadRow = Figures & {
  readonly kind: 'load';
  readonly system: string;
  readonly what: string;
  readonly serversUs: number;
  readonly databaseUs: number | null;
  readonly loadUs: number;
  check: 'not checked' | 'add up' | 'WRONG';
};
/** `stallMs` is the longest write of another client, and `anonymousMb` a peak. */
export type StoreRow = Pick<LoadRow, 'system' | 'what' | 'perSecond' | 'anonymousMb' | 'failed'> & {
  readonly kind: 'store';
  readonly seconds: number;
  readonly stallMs: number;
  readonly elections: number;
  readonly diskMb: number;
};
type MinuteRow = Figures & { readonly kind: 'minute'; readonly minute: number; readonly diskMb: number };
type OutageRow = {
  readonly kind: 'outage';
  readonly system: string;
  readonly kills: number;
  readonly medianMs: number;
  readonly maxMs: number;
};
type RatioRow = {
  readonly kind: 'ratio';
  readonly what: string;
  readonly ratio: number;
  readonly bound: 'at least' | 'at most';
  readonly target: number;
};
export type Row = LoadRow | StoreRow | MinuteRow | OutageRow | RatioRow;

/** The project's targets, as far as these rows of one run have both sides. */
export function ratiosOf(rows: readonly Row[]): RatioRow[] {
  const find = (system: string, what: string = WHAT.sockets) =>
    rows.filter((row) => row.kind === 'load').find((row) => row.system === system && row.what === what);
  const beside = (system: string, what: string) =>
    [find(system, what), find(WHAT.rowPerActor, what)] as const;
  const [oneBusy, twoBusy] = [find(WHAT.oneWorker, WHAT.busy), find(WHAT.twoWorkers, WHAT.busy)];
  const targets = [
    ['key writes, beside etcd with 64 sockets', 'perSecond', find(WHAT.keys), find(WHAT.etcd), 1],
    ['the same over gRPC', 'perSecond', find(WHAT.grpc), find(WHAT.etcd), 0.7],
    ['2 kB on 3 nodes, beside the row per actor', 'perSecond', ...beside(WHAT.threeNodes, WHAT.medium), 1.25],
    ['their p99 at the fixed rate', 'p99Ms', ...beside(WHAT.threeNodes, WHAT.mediumAtRate), 4],
    ['20 kB on 3 nodes, beside the row per actor', 'perSecond', ...beside(WHAT.threeNodes, WHAT.large), 1.5],
    [
      '2 kB on PostgreSQL, beside the row per actor',
      'perSecond',
      ...beside(WHAT.oneWorker, WHAT.medium),
      1.5,
    ],
    ['their p99 at the fixed rate', 'p99Ms', ...beside(WHAT.oneWorker, WHAT.mediumAtRate), 4],
    ['two workers at 1 ms per event, beside one', 'perSecond', twoBusy, oneBusy, 1.5],
    ...WORKFLOWS.map(
      ({ what, target }) =>
        [
          `${what}, beside DBOS`,
          'perSecond',
          find(WHAT.oneWorker, what),
          find(WHAT.dbos, what),
          target,
        ] as const,
    ),
    ...DISTANT_WORKFLOWS.map(
      ({ what, target }) =>
        [
          `${what}, 1 ms away, beside DBOS`,
          'perSecond',
          find(WHAT.distantWorker, what),
          find(WHAT.distantDbos, what),
          target,
        ] as const,
    ),
  ] as const;
  return targets.flatMap(([what, figure, ours, theirs, target]) => {
    if (ours === undefined || theirs === undefined) return [];
    const bound = figure === 'perSecond' ? 'at least' : 'at most';
    return { kind: 'ratio', what, ratio: ours[figure] / theirs[figure], bound, target } as const;
  });
}

export function storeRatiosOf(rows: readonly Row[]): RatioRow[] {
  const of = (system: string) =>
    rows.filter((row) => row.kind === 'store').filter((row) => row.system === system);
  const [ours, theirs] = [of(WHAT.grpc), of(WHAT.etcd)];
  if (ours.length === 0 || ours.length !== theirs.length) return [];
  const rates = ours.flatMap(({ what, perSecond }, position): RatioRow[] => {
    const target = STORE_TARGETS[what as keyof typeof STORE_TARGETS];
    const ratio = perSecond / (theirs[position] as StoreRow).perSecond;
    return target === null
      ? []
      : [{ kind: 'ratio', what: `${what}, beside etcd`, ratio, bound: 'at least', target }];
  });
  const peak = (some: readonly StoreRow[]) => Math.max(...some.map(({ anonymousMb }) => anonymousMb));
  return [
    ...rates,
    {
      kind: 'ratio',
      what: 'their peak memory',
      ratio: peak(ours) / peak(theirs),
      bound: 'at most',
      target: 1,
    },
  ];
}

const SPEED: Column<Figures>[] = [
  ['per second', ({ perSecond }) => Math.round(perSecond)],
  ['p50 ms', ({ p50Ms }) => p50Ms],
  ['p99 ms', ({ p99Ms }) => p99Ms],
];
const MEMORY: Column<Figures>[] = [
  ['RSS MB', ({ rssMb }) => Math.round(rssMb)],
  ['anonymous MB', ({ anonymousMb }) => Math.round(anonymousMb)],
];
const ERRORS: Column<Figures> = ['errors', ({ failed }) => failed];

export function tableOf(rows: readonly Row[]): string {
  const table = <K extends Row['kind']>(kind: K, columns: Column<Extract<Row, { kind: K }>>[]) => {
    const own = rows.filter((row): row is Extract<Row, { kind: K }> => row.kind === kind);
    return own.length === 0 ? [] : [markdown(own, columns)];
  };
  return [
    ...table('load', [
      ['system', ({ system }) => system],
      ['load', ({ what }) => what],
      ...SPEED,
      ['CPU µs, all servers', ({ serversUs }) => Math.round(serversUs)],
      ['of it the database', ({ databaseUs }) => databaseUs && Math.round(databaseUs)],
      ['CPU µs, clients', ({ loadUs }) => Math.round(loadUs)],
      ...MEMORY,
      ERRORS,
      ['counters', ({ check }) => check],
    ]),
    ...table('store', [
      ['system', ({ system }) => system],
      ['values of 2 kB', ({ what }) => what],
      ['per second', ({ perSecond }) => perSecond],
      ['seconds', ({ seconds }) => seconds],
      ['longest other write, ms', ({ stallMs }) => Math.round(stallMs)],
      ['elections', ({ elections }) => elections],
      ['peak anonymous MB', ({ anonymousMb }) => Math.round(anonymousMb)],
      ['disk MB', ({ diskMb }) => Math.round(diskMb)],
      ['errors', ({ failed }) => failed],
    ]),
    ...table('outage', [
      ['system', ({ system }) => system],
      ['kills of the leader', ({ kills }) => kills],
      ['median outage, ms', ({ medianMs }) => Math.round(medianMs)],
      ['longest', ({ maxMs }) => Math.round(maxMs)],
    ]),
    ...table('minute', [
      ['minute', ({ minute }) => minute],
      ...SPEED,
      ...MEMORY,
      ['disk MB', ({ diskMb }) => Math.round(diskMb)],
      ERRORS,
    ]),
    ...table('ratio', [
      ['ratio', ({ what }) => what],
      ['measured', ({ ratio }) => `${ratio.toFixed(2)} ×`],
      ['target', ({ bound, target }) => `${bound} ${target} ×`],
      [
        'met',
        ({ ratio, bound, target }) =>
          (bound === 'at least' ? ratio >= target : ratio <= target) ? 'yes' : 'no',
      ],
    ]),
  ].join('\n\n');
}
