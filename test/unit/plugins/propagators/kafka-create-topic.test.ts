/** Which configs a new topic gets on a cluster with a policy. */

import { createWithTimings } from '../../../../plugins/propagators/kafka/create-topic.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/propagators/kafka create-topic');

async function create(
  forbidden: readonly string[],
  settings: Readonly<Record<string, string>> = { policy: 'compact' },
) {
  let created = {};
  const refused = await createWithTimings({ settings, timings: { segment: '1', lag: '6' } }, async (configs) => {
    if (forbidden.some((name) => name in configs)) throw Object.assign(new Error('no'), { apiId: 'POLICY_VIOLATION' });
    created = configs;
  });
  return [created, refused];
}

t('only the timings that the cluster refuses are left out', async () => {
  assert.equal(await create([]), [{ policy: 'compact', segment: '1', lag: '6' }, []]);
  assert.equal(await create(['segment']), [{ policy: 'compact', lag: '6' }, ['segment']]);
  assert.equal(await create(['lag']), [{ policy: 'compact', segment: '1' }, ['lag']]);
  assert.equal(await create(['segment', 'lag']), [{ policy: 'compact' }, ['segment', 'lag']]);
});

t('a setting is never left out, also if it replaces a timing', async () => {
  await assert.rejects(create(['policy']), /no/);
  await assert.rejects(create(['segment'], { segment: '2' }), /no/);
  assert.equal(await create([], { segment: '2' }), [{ segment: '2', lag: '6' }, []]);
});

t.run();
