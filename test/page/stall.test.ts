/** The opening view says which pipeline is not moving, and why. */

import { defineHandler, UnavailableError } from '../../core/hooks/index.ts';
import { readVersion } from '../../runtime/kit/package-version.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const stall = browserSuite('page/stall');

stall('a stalled pipeline shows its reason and its events, until it moves again', async () => {
  let isAway = true;
  const use = (): void => {
    if (isAway) throw new UnavailableError('no database');
  };
  const served = await servePage({
    pipelines: [{ name: 'billing', topic: 'orders', handler: { use, concurrency: 4, retry: { maxDelayMs: 500 } } }],
  });
  const looking = await Looking.begin();
  try {
    await served.runtime.publish('orders', [{ type: 'order', id: 'o-1', partitionkey: 'ada' }]);
    const page = await looking.at(served.address);
    const health = page.getByRole('region', { name: 'Health' });
    await health.getByText('1 pipeline is not moving').waitFor();
    await health.getByText(/no database \(target-away\)/).waitFor();
    await page.getByRole('region', { name: 'Graph' }).getByRole('link', { name: 'billing Stalled' }).waitFor();
    await page.getByRole('navigation').getByRole('link', { name: 'Unhealthy' }).waitFor();
    assert.is(await page.getByText(/\bhealthy/i).count(), 0);
    await page.getByRole('navigation').getByText(`Version ${readVersion()}`).waitFor();
    await assertAccessible(page);
    await health.getByRole('link', { name: 'billing' }).click();
    await page.getByRole('row', { name: /^o-1 order ada .*no database/ }).waitFor();
    isAway = false;
    await page.getByRole('navigation').getByRole('link', { name: 'Healthy', exact: true }).click();
    await health.getByText('The pipeline is healthy').waitFor();
  } finally {
    isAway = false;
    await looking.end();
    await served.runtime.close();
  }
});

stall('waiting and running tasks count on the opening view, and paused ones can be resumed', async () => {
  const create = () => ({ handle: () => ({ tasks: { job: {} } }), runTask: () => new Promise(() => {}), onTask() {} });
  const use = defineHandler({ name: 'jobs', tasks: true, concurrency: 5, create });
  const { runtime, address } = await servePage({ pipelines: [{ name: 'jobs', topic: 'jobs', handler: { use } }] });
  const looking = await Looking.begin();
  try {
    await runtime.pause('jobs', { only: 'tasks' });
    await runtime.publish(
      'jobs',
      Array.from({ length: 260 }, (_, n) => ({ type: 'job', partitionkey: `${n}` })),
    );
    const page = await looking.at(address);
    await page.getByRole('link', { name: /^jobs Tasks paused .* 260 waiting/ }).click();
    await page.getByRole('button', { name: 'Resume' }).click();
    await page.getByText(/^255 oldest/).waitFor();
    await page.goBack();
    await page.getByRole('row', { name: / 255 .* 5 of 5 / }).waitFor();
  } finally {
    await looking.end();
    await runtime.close();
  }
});

stall.run();
