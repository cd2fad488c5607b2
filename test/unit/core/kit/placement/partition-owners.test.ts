import { loadLimit } from '../../../../../core/kit/placement/bounded-load.ts';
import { planOwners } from '../../../../../core/kit/placement/partition-owners.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('placement/partition-owners');

type Owners = readonly (string | null)[];

function fresh(partitions: number, live: readonly string[], topic = 'orders'): Owners {
  const owners = new Array<null>(partitions).fill(null);
  return planOwners({ placement: 'ring', topic, owners, live, returning: new Set(live) });
}

function moved(before: Owners, after: Owners): readonly number[] {
  return before.flatMap((owner, partition) => (owner === after[partition] ? [] : [partition]));
}

function replicas(count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => String(index + 1));
}

t('in every ensemble of 2 to 7 the loss of one moves its partitions only, and its return brings back those', () => {
  for (let count = 2; count <= 7; count += 1) {
    const all = replicas(count);
    for (const partitions of [1, 2, 7, 16, 64]) {
      const before = fresh(partitions, all);
      for (const lost of all) {
        const live = all.filter((replica) => replica !== lost);
        const without = planOwners({ placement: 'ring', topic: 'orders', owners: before, live, returning: new Set() });
        const its = before.flatMap((owner, partition) => (owner === lost ? [partition] : []));
        assert.equal(moved(before, without), its);
        const back = {
          placement: 'ring',
          topic: 'orders',
          owners: without,
          live: all,
          returning: new Set([lost]),
        } as const;
        assert.equal(planOwners(back), before);
      }
    }
  }
});

t('no replica exceeds its bound, however many are lost one after another', () => {
  const partitions = 60;
  let live = replicas(6);
  let owners = fresh(partitions, live);
  while (live.length > 1) {
    live = live.slice(1);
    owners = planOwners({ placement: 'ring', topic: 'orders', owners, live, returning: new Set() });
    const limit = loadLimit({ keys: partitions, members: live.length });
    for (const replica of live) {
      const load = owners.filter((owner) => owner === replica).length;
      assert.ok(load <= limit, `${replica} has ${load} of ${limit}`);
    }
    assert.ok(owners.every((owner) => owner !== null && live.includes(owner)));
  }
});

t("by modulo, the seed's rule, partition x of p replicas is at (x mod p) + 1, whoever had it before", () => {
  const owners = planOwners({
    placement: 'modulo',
    topic: 't',
    owners: ['3', null, '1', '1', null],
    live: ['2', '1', '3'],
    returning: new Set(),
  });
  assert.equal(owners, ['1', '2', '3', '1', '2']);
});

t('when nobody lives, everything stays as it is', () => {
  const owners = ['1', null];
  assert.equal(planOwners({ placement: 'ring', topic: 't', owners, live: [], returning: new Set() }), owners);
});

t.run();
