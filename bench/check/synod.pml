/* The same states as synod.mjs. bench/check.ts expands EACH: p is a proposer, and a an acceptor, both from 0. */
byte promised[N], accepted[N], phase[P], votes[P], count[P], best[P], acks[P], chosen;
byte promise[P * N]; /* 0 if not sent, else 1 + what the acceptor had accepted */
inline vote(i, j) {
  votes[i] = votes[i] | (1 << j); count[i]++;
  if
  :: 2 * count[i] > N -> votes[i] = 0; count[i] = 0; phase[i]++;
     if
     :: phase[i] == 2 -> best[i] = (i + 1) * 8 + (best[i] == 0 -> i + 1 : best[i] % 8)
     :: else -> assert(chosen == 0 || chosen == best[i] % 8); chosen = best[i] % 8
     fi
  :: else
  fi; skip
}
active proctype all() {
end: do
  EACH(p) :: d_step { phase[p] == 0 -> phase[p] = 1 }
  EACH(p,a) :: d_step { phase[p] > 0 && p + 1 > promised[a] -> promised[a] = p + 1; promise[p * N + a] = accepted[a] + 1 }
  EACH(p,a) :: d_step { phase[p] > 1 && p + 1 >= promised[a] && accepted[a] != best[p] -> promised[a] = p + 1; accepted[a] = best[p]; acks[p] = acks[p] | (1 << a) }
  EACH(p,a) :: d_step { phase[p] == 1 && promise[p * N + a] && !(votes[p] & (1 << a)) -> best[p] = (promise[p * N + a] > best[p] -> promise[p * N + a] - 1 : best[p]); vote(p, a) }
  EACH(p,a) :: d_step { phase[p] == 2 && (acks[p] & ~votes[p] & (1 << a)) -> vote(p, a) }
  od
}
