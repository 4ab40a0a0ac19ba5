import { expect, it } from 'vitest';
import { check, type Model } from '../../../../src/tools/model-check/index.ts';
import { SOAK } from '../../../support/more.ts';
import { leaseModel } from './lease.ts';
import { OWNERSHIP_SEARCHES, ownershipModel } from './ownership.ts';
import { requestsModel } from './requests.ts';

/** The gate runs smaller searches of these models, in `planted.test.ts`. */
const SEARCHES = {
  requests: () => [requestsModel({ nodes: 2, writes: 2, elections: 2 })],
  leases: () => [leaseModel({ renewals: 2, expirations: 1, elections: 2, ticks: 4 })],
  ownership: () => Object.values(OWNERSHIP_SEARCHES).map((limits) => ownershipModel(limits)),
};

it.runIf(SOAK).each(Object.entries(SEARCHES))('every property of %s is exercised and holds', (_, create) => {
  const results = create().map((model) => check(model as unknown as Model));
  expect(results).toMatchObject(results.map(() => ({ verdict: 'holds', property: null })));
  const isUnexercised = (name: string) => results.every(({ unexercised }) => unexercised.includes(name));
  expect(results[0]!.unexercised.filter(isUnexercised)).toEqual([]);
});
