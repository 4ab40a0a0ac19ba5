import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { handle, protocol, reply } from '../../../src/core/maelstrom/protocol/index.ts';
import { shrinkFailure } from '../../../src/tools/shrink/index.ts';
import { ProtocolRun } from '../../../src/tools/simulator/protocol-run.ts';
import { optionsFor, summarizeProtocol } from '../../../src/tools/simulator/read-options.ts';

const node = createMachine({
  on: {
    write: { actions: handle(({ reply }) => reply({ type: 'write_ok', ts: 1 })) },
    kv_read: { actions: reply({ type: 'error', code: 20 }) },
  },
});
const forgetful = protocol({ node, workload: 'lww-kv' });

it('a shrunk run has final reads only of the keys that it writes', () => {
  const drawn = optionsFor({ fixed: { protocol: summarizeProtocol(forgetful) } }, 1);
  const options = { ...drawn, nemesis: [], keys: 8, seconds: 1 };
  const { failure } = new ProtocolRun(forgetful, options).run();
  const { history } = shrinkFailure(forgetful, options, failure!).shrunk!.create(null).run();
  const keysOf = (f: string) => new Set(history.filter((one) => one.f === f).map(({ key }) => key));
  expect(keysOf('write').size).toBe(1);
  expect(keysOf('final_read')).toEqual(keysOf('write'));
});
