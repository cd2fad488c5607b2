// timeout: 900s
/** The builds between 0.1.4 and 0.2 wrote format 18. Their data has had the steps of the upgrade, and must not get them again. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { builtRelease, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { Sales, ShopProcess } from './definitions/shop-process.ts';

const t = suite('release/format-18', { timeoutMs: 400_000 });
const OLD = await builtRelease('892c521ee');
const folder = makeTemporaryDirectory('format-18');
const shops: ShopProcess[] = [];

t.after(async () => {
  for (const shop of shops) await shop.kill();
  folder.remove();
});

/** The upgrade refuses a `replay` of 0.1.4 until you choose to skip or to repeat it. */
async function started(root: string): Promise<ShopProcess> {
  const generator = { use: 'replay', options: { file: join(folder.path, 'rows.ndjson'), type: 'row' } };
  const config = { topics: { sales: { partitions: 2 } }, pipelines: [{ name: 'rows', topic: 'rows', generator }] };
  const shop = new ShopProcess(root, { cwd: folder.path, config });
  shops.push(shop);
  await shop.call('start');
  return shop;
}

t('its data opens whole after a kill, and that build refuses it afterwards', async () => {
  writeFileSync(join(folder.path, 'rows.ndjson'), '{"time":"2026-01-01T00:00:00Z"}\n');
  const [old, sales] = [await started(OLD), new Sales()];
  await eventually(async () => (await old.status()).pipelines.pipelines.some(({ generated }) => generated === 1));
  await sales.check(old);
  await sales.send(old);
  await old.kill();
  const upgraded = await started(THIS_CHECKOUT);
  await sales.check(upgraded);
  assert.equal((await upgraded.status()).findings, []);
  await upgraded.stop();
  await assert.rejects(started(OLD), /format.\d+.*needs.a.newer/);
});

t.run();
