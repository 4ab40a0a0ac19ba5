import { expect, it } from 'vitest';
import { StateItems } from '../../../../src/core/replica/raft/state-items.ts';

it('a frozen view cannot be closed twice, which would release the checkpoint of another reader', () => {
  const view = new StateItems().freeze();
  view.close();
  expect(view.close).toThrow('closed once');
});
