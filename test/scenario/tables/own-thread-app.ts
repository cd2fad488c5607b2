/** An app on its own thread, whose handler runs on another one. Both ask its table, and the main thread prints the answers. */

import { firstValueFrom } from 'rxjs';
import { defineApp } from 'threadkeeper';
import { defineHandler, defineTable } from 'threadkeeper/plugin';

const prices = defineTable('prices', { rows: 'latest', columns: { cents: 'integer' } });
const quote = defineHandler({
  name: 'quote',
  file: import.meta.url,
  create: () => ({
    handle: async (): Promise<{ reply: unknown }> => ({ reply: await app.query('select cents from prices') }),
  }),
});
const app = defineApp({ handlers: [quote], tables: [prices], ownThread: import.meta.url });
export default quote;

export async function main(): Promise<void> {
  await app.publish('prices', { type: 'price', partitionkey: 'tea', data: { cents: 250 } });
  const answers = [
    await app.query('select cents from prices'),
    await firstValueFrom(app.query$('select cents from prices')),
    await app.request('quote', { type: 'ask' }),
  ];
  console.log(JSON.stringify(answers));
  await app.stop();
}
