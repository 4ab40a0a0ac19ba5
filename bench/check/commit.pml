/* The same states as commit.mjs. A message stays in the network, so it is one bit. bench/check.ts expands EACH. */
byte state[N]; /* 0 working, 1 prepared, 2 committed, 3 aborted; index 0 is unused */
short yes, votes;
byte decision;
#define AGREE assert(!((0 ANY(|| state[$] == 2)) && (0 ANY(|| state[$] == 3))))
active proctype all() {
end: do
  :: d_step { decision == 0 -> decision = 3 }
  :: d_step { decision == 0 && votes == (1 << N) - 2 -> decision = 2 }
  EACH(r) :: d_step { decision == 0 && (yes & ~votes & (1 << r)) -> votes = votes | (1 << r) }
  EACH(r) :: d_step { state[r] == 0 -> state[r] = 1; yes = yes | (1 << r) }
  EACH(r) :: d_step { state[r] == 0 -> state[r] = 3; AGREE }
  EACH(r) :: d_step { state[r] < 2 && decision != 0 -> state[r] = decision; AGREE }
  od
}
