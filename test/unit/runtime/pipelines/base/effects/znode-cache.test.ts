/** What a writer of effects knows about znodes, and how many round trips it takes to learn it. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { READS_AT_ONCE, ZnodeCache } from '../../../../../../runtime/pipelines/base/effects/znode-cache.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/effects/znode-cache');

/** An ensemble that answers in the next turn. `trips` has the number of reads in each. */
function begin() {
  const versions = new Map<string, number>();
  const trips: number[] = [];
  let trip: Promise<void> | null = null;
  const cache = new ZnodeCache({
    async read(path) {
      if (trip === null) trips.push(0);
      trip ??= nextTurn().then(() => {
        trip = null;
      });
      trips.push((trips.pop() ?? 0) + 1);
      await trip;
      const version = versions.get(path);
      return version === undefined ? null : { data: Buffer.from(path), version };
    },
    commit: () => Promise.reject(new Error('the cache only reads')),
  });
  return { cache, versions, trips };
}

t('unknown znodes are read together, up to a bound, and known ones not at all', async () => {
  const { cache, versions, trips } = begin();
  versions.set('/0', 3);
  const paths = Array.from({ length: READS_AT_ONCE + 2 }, (_, index) => `/${index}`);
  await cache.read(paths);
  const known = await cache.read(['/0', '/1', '/new']);
  assert.equal(trips, [READS_AT_ONCE, 2, 1]);
  assert.equal(Object.fromEntries(known), { '/0': { data: '/0', version: 3 }, '/1': null, '/new': null });
});

t('after a conflict, one round trip shows whether a znode has changed', async () => {
  const { cache, versions, trips } = begin();
  const known = await cache.read(['/a', '/b']);
  assert.is(await cache.hasChanged(known), false);
  versions.set('/b', 0);
  assert.is(await cache.hasChanged(known), true);
  assert.equal((await cache.read(['/b'])).get('/b'), { data: '/b', version: 0 });
  assert.equal(trips, [2, 2, 2]);
});

t.run();
