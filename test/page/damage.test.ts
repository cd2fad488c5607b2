/** The overview names a partition that cannot be opened. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { assertAccessible, browserSuite, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const damage = browserSuite('page/damage');

damage('the overview names a stopped partition with its cause', async () => {
  const directory = makeTemporaryDirectory('page-damage');
  const config = {
    ensemble: { inMemory: false, dataDir: directory.path },
    pipelines: [{ name: 'orders', topic: 'orders', propagator: { use: 'log' } }],
  };
  await (await servePage(config)).runtime.close();
  const folder = join(directory.path, 'events/orders/0');
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, '00000000000000000000.log'), '');
  writeFileSync(join(folder, 'partition.metadata'), 'version: 0\ntopic_id: another\n');
  const served = await servePage(config);
  const looking = await Looking.begin();
  try {
    const page = await looking.at(`${served.address}#/overview`);
    await page.getByRole('row', { name: /orders\/0 stopped .*belongs to the topic another/ }).waitFor();
    await page.getByRole('region', { name: 'Health' }).getByText('Partition stopped').waitFor();
    await assertAccessible(page);
    await page.getByRole('link', { name: 'orders/0' }).click();
    await page.getByRole('alert').getByText('orders/0 is stopped, and is left out').waitFor();
  } finally {
    await looking.end();
    await served.runtime.close();
    directory.remove();
  }
});

damage.run();
