/** The next release of an app, for `events runs check`. Its top level does all that must have no effect there. `APP` has its options. */

import { defineApp } from 'threadkeeper';
import { defineWorkflow } from 'threadkeeper/workflow';

const { APP = '{}', PUBLISHES } = process.env;

const order = defineWorkflow({
  name: 'order',
  version: 1,
  async run(_event, { key, step, waitFor, log }) {
    log.warn('EFFECT of a replay');
    if (key === suspect) await step('check for fraud', () => console.log('EFFECT of a step'));
    await step('charge', () => {});
    await waitFor('approved');
  },
});
const refund = defineWorkflow({ name: 'refund', version: 1, async run() {} });

const app = defineApp({
  ...JSON.parse(APP),
  handlers: [order, refund],
  onReady: () => console.log('EFFECT of a start'),
});
await app.start();
app.leader('/leader').subscribe(() => console.log('EFFECT of leader'));
for (const as of [undefined, 'me']) app.members('/members', { as }).subscribe(() => console.log('EFFECT of members'));
app.consume('order', { group: 'audit' }, () => console.log('EFFECT of consume')).subscribe();
if (PUBLISHES) await app.publish('order', { type: 'start', partitionkey: 'new' });
const suspect = await app.get('/suspect');
console.log('the module is loaded');
