import { setTimeout } from 'node:timers/promises';
import { createMachine } from 'xstate';

export const note = createMachine({ id: 'note' });

/** Like a hook that looks a session up in a slow database. */
export const authorize = () => setTimeout(100, { deny: 'sign in first', status: 401 });
