/** For each planted bug: the link of a run that it breaks, the broken property, and the step that is wrong. */
export const PLANTED = [
  {
    bug: 'blind-vote',
    link: 'seed=210&workload=lin-kv&nodes=5&time-limit=3&nemesis=partition@1',
    property: 'Leader Completeness',
    // n1 wins the election in the whole run, and n4 in the shrunk one.
    step: /n[235][ ·]+votes for n[14], although its own log is newer/,
  },
  {
    bug: 'stale-read',
    link: 'seed=110&workload=lin-kv&time-limit=1.5&key-count=1&concurrency=10&nemesis=partition:leader@1,pause@1',
    property: 'NOT LINEARIZABLE',
    // n3 is cut off, and n1 has committed later writes.
    step: /1\.360 s +n3 +serves a read/,
  },
  {
    bug: 'forgotten-vote',
    link: 'seed=456&workload=lin-kv&nodes=3&time-limit=1&rate=1&nemesis=kill@2,loss:0.2,reorder:0.5',
    property: 'Election Safety',
    // n3 has voted for n2 before its restart.
    step: /0\.862 s +n3 +votes for n1/,
  },
] as const;
