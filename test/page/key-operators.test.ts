/** What operators hold for a key: on its screen, in a real browser. */

import { HELD_EVENTS, HOLDING_PIPELINES } from '../support/holding-pipelines.ts';
import { second } from '../support/operator-bench.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/key-operators');

let looking: Looking;
let served: Served;

t.before(async () => {
  served = await servePage({ propagator: 'log', pipelines: HOLDING_PIPELINES });
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

t("a key's screen shows its open windows, row, waiting events and entries, and follows them", async () => {
  await served.runtime.publish('sales', HELD_EVENTS);
  const page = await looking.at(`${served.address}#/key?key=ada`);
  const card = (pipeline: string) => page.getByRole('article', { name: `Operators of ${pipeline}` });
  await card('totals').getByText('total 12', { exact: true }).waitFor();
  await card('priced').getByText('replaced row').waitFor();
  await card('paid').getByText('left event, waiting').first().waitFor();
  await card('own').getByText('visits/ada').waitFor();
  assert.is(await page.getByText('No state or timers.').count(), 0);
  await assertAccessible(page);
  if (process.env.SHOT) await page.screenshot({ path: process.env.SHOT, fullPage: true });
  await served.runtime.publish('sales', { type: 'sale', partitionkey: 'ada', time: second(80), data: { amount: 100 } });
  await card('totals').getByText('total 112', { exact: true }).waitFor();
});

t.run();
