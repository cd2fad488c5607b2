/** The files that `threadkeeper init` writes. */

export const STREAMS_DEMO = 'try-streams.mjs';
export const JOBS_DEMO = 'try-jobs.mjs';
/** `node --test` finds this name. A project's Jest or Vitest, which could not run the file, does not. */
export const TEST_FILE = 'test-jobs.mjs';

const WEEK_MS = 7 * 24 * 3_600_000;

const configuration = (extension: string, data: string) => ({
  // With it, editors explain and check every setting.
  $schema: './node_modules/threadkeeper/docs/settings.schema.json',
  // With ZooKeeper's 100,000, the log of offsets would grow for months.
  ensemble: { dataDir: `./${data}`, snapCount: 1000 },
  propagator: { use: 'log', options: { keepHandledMs: WEEK_MS } },
  timeline: { keepMs: WEEK_MS },
  plugins: [`./plugins/alarm.${extension}`],
  tables: { readings: { rows: 'all', columns: { celsius: 'real' } } },
  pipelines: [
    { name: 'sensor', topic: 'readings', generator: { use: `./plugins/sensor.${extension}`, quietMs: 60_000 } },
    `./plugins/climate.${extension}`,
    {
      name: 'heat',
      topic: 'averages',
      handler: { use: 'log', threads: 0, options: { text: '{data.key} is hot', field: 'data.celsius', atLeast: 30 } },
    },
    {
      name: 'greetings',
      topic: 'guests',
      handler: { use: `./plugins/greeter.${extension}`, options: { greeting: 'hello' } },
    },
    // `runsOf` looks for a pipeline and a topic with the name of the definition.
    { name: 'mail', topic: 'mail', handler: `./plugins/mail.${extension}` },
    { name: 'order', topic: 'order', handler: `./plugins/order.${extension}` },
  ],
});

const GENERATOR = `/** A generator. It invents a reading each second: replace it with your source, or remove its pipeline from the rc file. */

import { defineGenerator } from 'threadkeeper/plugin';

export default defineGenerator({
  name: 'sensor',
  async *generate(_options, { clock, signal }) {
    while (!signal.aborted) {
      yield { type: 'reading', partitionkey: 'kitchen', data: { celsius: 20 + Math.round(Math.random() * 3) } };
      await clock.wait(1000, signal);
    }
  },
});
`;

const PIPELINE = `/** A pipeline. It averages each room's readings, and its open windows survive a restart. */

import { defineTopic, fields, number } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';

export const readings = defineTopic('readings', fields({ celsius: number() }));

export default definePipeline('climate', (from) =>
  from(readings)
    .window({ tumbling: { sizeMs: 2000 } })
    .aggregate({ celsius: { by: 'mean', of: (reading) => reading.celsius } })
    .to('averages'),
);
`;

const PLUGIN = `/** A plugin that follows the app through an observable and a hook. */

import { definePlugin } from 'threadkeeper/plugin';

export default definePlugin({
  name: 'alarm',
  apply({ app, hooks, log }) {
    // It emits all keys of the pipeline, and then each change.
    app.states$('greetings').subscribe(({ key, state }) => {
      if (state === undefined) log.warn(\`the visits of \${key} were deleted\`);
    });
    hooks.deadLettered.tap(({ pipeline, cause }) => log.warn(\`\${pipeline} has given up on an event: \${cause.message}\`));
  },
});
`;

/** Valid as JavaScript and as TypeScript: the schemas give the types. */
const HANDLER = `/** A handler that counts the visits of each guest. */

import { defineHandler, defineTopic, fields, number, text } from 'threadkeeper/plugin';

// Any Standard Schema works in place of \`fields\`: Zod, Valibot, ArkType.
export const guests = defineTopic('guests', fields({ name: text() }));

export default defineHandler({
  name: 'greeter',
  topic: guests,
  state: fields({ visits: number() }),
  options: fields({ greeting: text('hello') }),
  create: ({ greeting }) => ({
    // Each key has its own state. The runtime applies the result exactly once per event, even after failures.
    handle({ data }, { state = { visits: 0 } }) {
      const visits = state.visits + 1;
      return { state: { visits }, reply: \`\${greeting}, \${data.name}: visit \${visits}\` };
    },
  }),
});
`;

const JOB = `/** A job. It runs in the background, and is retried if it throws. */

import { fields, text } from 'threadkeeper/plugin';
import { defineJob } from 'threadkeeper/workflow';

export const mail = defineJob({
  name: 'mail',
  input: fields({ to: text() }),
  run: async ({ data }) => \`mailed \${data.to}\`,
});

// The rc file loads the default export.
export default mail;
`;

const WORKFLOW = `/** A workflow. Each order has one run, which continues after a restart. */

import { fields, number, text } from 'threadkeeper/plugin';
import { defineWorkflow } from 'threadkeeper/workflow';

export const order = defineWorkflow({
  name: 'order',
  // Raise it when you change steps that open runs have passed.
  version: 1,
  input: fields({ cents: number() }),
  // send takes only these events, and checks their data.
  events: { packed: fields({ by: text() }) },
  async run({ data }, { step, waitFor }) {
    // Effects belong in steps. A failed step is retried, and a finished one keeps its result.
    const receipt = await step('charge', () => \`charged \${data.cents} cents\`);
    const packed = await waitFor('packed', { timeoutMs: 86_400_000 });
    if (!packed) return await step('refund', () => \`\${receipt}, and refunded\`);
    return await step('ship', () => \`\${receipt}, and shipped\`);
  },
});

// The rc file loads the default export.
export default order;
`;

const APP = `import { defineApp } from 'threadkeeper';

// Import this anywhere. It runs the pipelines of .threadkeeperrc.json.
// A server calls app.start() at boot, so that timers fire before the first request.
// To keep the app's work off your server's thread, pass { ownThread: import.meta.url }.
export const app = defineApp();
`;

/** The demos and the test are always JavaScript: most TypeScript projects refuse imports that end in `.mts`. */
const streamsDemo = (extension: string) => `import { app } from './jobs.${extension}';

// plugins/climate.${extension} emits the mean of the sensor's readings every two seconds.
app.events('averages').subscribe(({ data }) => console.log(\`\${data.key}: \${data.celsius} °C\`));
// The rc file declares a table over the readings. A live query emits its rows whenever they differ.
app.query$('select max(celsius) record from readings').subscribe(([{ record }]) => console.log(\`record: \${record ?? 'none'}\`));
console.log('Press Ctrl-C to stop.');
`;

const jobsDemo = (extension: string) => `import { runsOf } from 'threadkeeper/workflow';
import { app } from './jobs.${extension}';
import { guests } from './plugins/greeter.${extension}';
import { mail } from './plugins/mail.${extension}';
import { order } from './plugins/order.${extension}';

console.log(await app.request(guests, { type: 'arrived', partitionkey: 'ada', data: { name: 'Ada' } }));

const mails = runsOf(app, mail);
const job = await mails.start({ to: 'ada' });
console.log(await mails.result(job.key));

const orders = runsOf(app, order);
const { key } = await orders.start({ cents: 500 });
await orders.send(key, 'packed', { by: 'bob' });
console.log(await orders.result(key));

await app.stop();
`;

const test = (extension: string) => `import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testTopology } from 'threadkeeper/testing';
import { runsOf } from 'threadkeeper/workflow';
import { order } from './plugins/order.${extension}';

test('an order that nobody packs is refunded after a day', async (t) => {
  // It runs in memory, on a clock that only the test moves.
  const topology = await testTopology({ handlers: [order] });
  t.after(() => topology.close());
  const orders = runsOf(topology, order);

  const { key } = await orders.start({ cents: 500 });
  await topology.advance(86_400_000);
  assert.equal(await orders.result(key), 'charged 500 cents, and refunded');
});
`;

/** @param data  the name of the data directory */
export function starterFiles(extension: string, data: string): readonly (readonly [path: string, content: string])[] {
  return [
    ['.threadkeeperrc.json', json(configuration(extension, data))],
    [`plugins/sensor.${extension}`, GENERATOR],
    [`plugins/greeter.${extension}`, HANDLER],
    [`plugins/climate.${extension}`, PIPELINE],
    [`plugins/alarm.${extension}`, PLUGIN],
    [`plugins/mail.${extension}`, JOB],
    [`plugins/order.${extension}`, WORKFLOW],
    [`jobs.${extension}`, APP],
    [STREAMS_DEMO, streamsDemo(extension)],
    [JOBS_DEMO, jobsDemo(extension)],
    [TEST_FILE, test(extension)],
  ];
}

export function json(content: object): string {
  return `${JSON.stringify(content, null, 2)}\n`;
}
