/**
 * Changes the configuration while events flow: plans another greeting, applies it, and rolls back.
 *
 * Orders keep flowing, because their pipeline does not change. Guests wait in their topic while the greeter is replaced; each is
 * greeted exactly once.
 * Run it: node dist/examples/07-reload.js
 */

import { start } from 'threadkeeper';

const use = new URL('./plugins/greeter.js', import.meta.url).href;
const content = (greeting: string) => ({
  ensemble: { clientPort: 0, inMemory: true },
  pipelines: [
    { name: 'greeter', topic: 'guests', handler: { use, threads: 0, options: { greeting } } },
    {
      name: 'till',
      topic: 'orders',
      generator: { use: 'interval', options: { everyMs: 5 } },
      handler: { use: 'znode-aggregate', options: { root: '/till' } },
    },
  ],
});

const runtime = await start({ config: content('hello'), log: () => {} });
const client = runtime.client();
const greet = async (subject: string) => {
  await runtime.publish('guests', [{ type: 'arrived', subject }]);
  await runtime.pipelines.drain('greeter');
  runtime.pipelines.resume('greeter');
  await client.sync('/greetings');
  console.log((await client.getData(`/greetings/${subject}`)).data?.toString());
};

await greet('ada');
const { steps, untouched } = await runtime.liveConfig.plan({ content: content('good evening') });
for (const step of steps) console.log('would do:', JSON.stringify(step));
console.log('would flow on:', untouched.join(', '));

await runtime.liveConfig.apply({ content: content('good evening') }, { comment: 'it is late' });
await greet('bob');
await runtime.liveConfig.rollback(1);
await greet('eve');
for (const { number, comment } of await runtime.liveConfig.history())
  console.log(`configuration ${number}: ${comment}`);

await runtime.close();
