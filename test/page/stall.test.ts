/** The overview says which pipeline is not moving, and why. */

import { UnavailableError } from '../../core/hooks/index.ts';
import { assertAccessible, browserSuite, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const stall = browserSuite('page/stall');

stall('the overview names a stalled pipeline with its cause, until it moves again', async () => {
  let isAway = true;
  const use = (): void => {
    if (isAway) throw new UnavailableError('no database');
  };
  const served = await servePage({
    pipelines: [{ name: 'billing', topic: 'orders', handler: { use, concurrency: 4, retry: { maxDelayMs: 100 } } }],
  });
  const looking = await Looking.begin();
  try {
    await served.runtime.publish('orders', [{ type: 'order' }]);
    const page = await looking.at(`${served.address}#/overview`);
    await page.getByText('Not moving: billing').waitFor();
    await page.getByText(/target-away .*no database/).waitFor();
    await page.getByRole('row', { name: /^billing \d of 4 / }).waitFor();
    await assertAccessible(page);
    isAway = false;
    await page.getByText('No pipeline is stalled').waitFor();
  } finally {
    isAway = false;
    await looking.end();
    await served.runtime.close();
  }
});

stall.run();
