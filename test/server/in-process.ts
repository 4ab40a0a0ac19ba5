import { ActorTypes } from '../../src/actors/model/actor-types.ts';
import { runInProcess } from '../../src/server/executor/user-code.ts';
import { DEFAULTS } from '../../src/server/options.ts';

/** The code of a node that runs these machines in the test's process; by default none. */
export const codeOf = (types = new ActorTypes([])) => runInProcess(types, DEFAULTS);
