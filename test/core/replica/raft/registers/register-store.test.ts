import { it } from 'vitest';
import { RegisterStore } from '../../../../../src/core/replica/raft/registers/register-store.ts';
import { ReplicatedState } from '../../../../../src/core/replica/raft/replicated-state.ts';
import { compareWithMap } from './plain-map.ts';

it('a register store gives the results of a plain map, also for large values and after restarts', () =>
  compareWithMap(() => new ReplicatedState(new RegisterStore())));
