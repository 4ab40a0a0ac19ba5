import { expect, it } from 'vitest';
import * as x from 'xstate';
import { revive } from '../../../../src/client/wire/rich-json.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { exportActor } from '../../../../src/server/actors/step/export.ts';
import { LiveActor } from '../../../../src/server/actors/step/live-actor.ts';
import { step } from '../../../../src/server/actors/step/step.ts';
import { STILL } from '../../../../src/server/testing/scenario/world.ts';
import { EVENTS, randomSystem, World } from '../../../core/runtime/accelerate/random-system.ts';
import { Tape } from '../../../core/runtime/accelerate/tape.ts';
import { MORE } from '../../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';

const NAME = 'm0/a';

it('an import accepts the export of a random actor, and loses nothing of it', async () => {
  let withChildren = 0;
  for (let seed = 1; seed <= 6 * MORE; seed += 1) {
    const prng = new Prng(seed);
    const tape = new Tape(Uint8Array.from({ length: 8000 }, () => prng.below(256)));
    const owner = new MemoryOwner([randomSystem(x, tape, new World())]);
    const { types } = owner;
    const begin = () => new LiveActor(types, types.get('m0')!, NAME, STILL);
    for (let move = 0; move < 6; move += 1) {
      await owner.send(NAME, { type: prng.pick(EVENTS) });
      await owner.advance(prng.pick([0, 10]));
      const row = owner.rows.get(NAME)?.[1];
      if (row === undefined) continue;
      const exported = revive(JSON.parse(exportActor(begin(), row)));
      const state = types.codec.encode({ ...exported, promises: 'restart' }, String);
      const result = step(types, NAME, null, { type: 'import', state }, STILL);
      expect(result.failure?.text, `seed ${seed}`).toBeUndefined();
      if (result.kind !== 'stepped') break;
      expect(result, `seed ${seed}`).toMatchObject({ emitted: '[]', sent: [] });
      expect(revive(JSON.parse(exportActor(begin(), result.row))), `seed ${seed}`).toEqual(exported);
      withChildren += Math.min(1, Object.keys(exported.snapshot.children).length);
    }
  }
  expect(withChildren).toBeGreaterThan(0);
});
