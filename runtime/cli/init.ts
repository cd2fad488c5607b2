/**
 * `threadkeeper init [DIR]`: writes an app with a handler, a job, a workflow and a test into a new or existing project. If one of the
 * files exists, it writes nothing. The rc file lists the pipelines, so that `threadkeeper start` can run the project too.
 */

import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '../../core/kit/errors.ts';
import { stripsTypes } from '../kit/typescript-modules.ts';
import { unpacked } from '../kit/unpacked.ts';
import { ExitCode } from './base/exit-code.ts';

const WEEK_MS = 7 * 24 * 3_600_000;

const configuration = (extension: string, data: string) => ({
  // With it, editors explain and check every setting.
  $schema: './node_modules/threadkeeper/docs/settings.schema.json',
  strict: true,
  // With ZooKeeper's 100,000, the log of offsets would grow for months.
  ensemble: { dataDir: `./${data}`, snapCount: 1000 },
  propagator: { use: 'log', options: { keepHandledMs: WEEK_MS } },
  timeline: { keepMs: WEEK_MS },
  pipelines: [
    {
      name: 'greetings',
      topic: 'guests',
      handler: {
        use: `./plugins/greeter.${extension}`,
        options: { greeting: 'hello' },
        // Two to five minutes in all, which outlasts the restart of a database.
        retry: { attempts: 15, delayMs: 500, maxDelayMs: 30_000 },
      },
    },
    // `runsOf` looks for a pipeline and a topic with the name of the definition.
    { name: 'mail', topic: 'mail', handler: `./plugins/mail.${extension}` },
    { name: 'order', topic: 'order', handler: `./plugins/order.${extension}` },
  ],
});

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

/** The demo and the test are always JavaScript: most TypeScript projects refuse imports that end in `.mts`. */
const demo = (extension: string) => `import { runsOf } from 'threadkeeper/workflow';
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

const DEMO_FILE = 'try-jobs.mjs';
/** `node --test` finds this name. A project's Jest or Vitest, which could not run the file, does not. */
const TEST_FILE = 'test-jobs.mjs';

/** @returns the exit code: 1 if a file already exists or cannot be written */
export function runInit(directory: string): ExitCode {
  const root = resolve(directory);
  // .mjs is a module in every project. Node.js runs TypeScript from 22.18 on, and before that with tsx.
  const isTyped = existsSync(join(root, 'tsconfig.json')) && (stripsTypes() || isInstalledIn(root, 'tsx'));
  const extension = isTyped ? 'mts' : 'mjs';
  const runner = isTyped && !stripsTypes() ? 'npx tsx' : 'node';
  const scripts = { start: `${runner} ${DEMO_FILE}`, test: `${runner} --test ${TEST_FILE}` };
  // Many projects have a folder of this name, which git must not ignore.
  const data = existsSync(join(root, 'data')) ? 'threadkeeper-data' : 'data';
  const manifest = { name: 'my-app', private: true, type: 'module', scripts };
  const files: readonly (readonly [path: string, content: string])[] = [
    ['.threadkeeperrc.json', json(configuration(extension, data))],
    [`plugins/greeter.${extension}`, HANDLER],
    [`plugins/mail.${extension}`, JOB],
    [`plugins/order.${extension}`, WORKFLOW],
    [`jobs.${extension}`, APP],
    [DEMO_FILE, demo(extension)],
    [TEST_FILE, test(extension)],
    ...(existsSync(join(root, 'package.json')) ? [] : ([['package.json', json(manifest)]] as const)),
  ];
  const existing = files.filter(([path]) => existsSync(join(root, path))).map(([path]) => path);
  if (existing.length > 0) {
    console.error(`threadkeeper: ${root} already has ${existing.join(' and ')}; nothing was written`);
    return ExitCode.failure;
  }
  try {
    for (const [path, content] of files) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), content, { flag: 'wx' });
    }
    ignoreFolder(join(root, '.gitignore'), data);
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    return ExitCode.failure;
  }
  const place = relative(process.cwd(), root);
  console.log(
    [
      ...files.map(([path]) => `wrote ${join(place, path)}`),
      `${join(place, '.gitignore')} has the data directory`,
      '',
      'Next:',
      ...(place === '' ? [] : [`  cd ${place}`]),
      ...(isInstalledIn(root, 'threadkeeper') ? [] : [`  npm install ${packageFrom(root)}`]),
      `  ${scripts.start}`,
      `  ${scripts.test}`,
      '',
      'While your app runs:',
      '  npx threadkeeper status   # what needs attention',
      `  npx threadkeeper events runs check jobs.${extension}   # before a deploy: do the open runs fit your new code?`,
    ].join('\n'),
  );
  return ExitCode.ok;
}

/** The name of the app's module that `init` has written there, if it still defines the app. */
export function starterAppIn(root: string): string | undefined {
  const definesApp = (path: string): boolean => existsSync(path) && readFileSync(path, 'utf8').includes('defineApp(');
  return ['jobs.mjs', 'jobs.mts'].find((name) => definesApp(join(root, name)));
}

/** An existing file keeps its lines and their endings. */
function ignoreFolder(path: string, folder: string): void {
  if (!existsSync(path)) writeFileSync(path, 'node_modules/\n');
  const text = readFileSync(path, 'utf8');
  if (text.split('\n').some((line) => line.trim().replace(/^\/|\/$/g, '') === folder)) return;
  const end = text.includes('\r\n') ? '\r\n' : '\n';
  appendFileSync(path, `${text === '' || text.endsWith('\n') ? '' : end}/${folder}/${end}`);
}

function isInstalledIn(root: string, name: string): boolean {
  try {
    createRequire(join(root, 'package.json')).resolve(`${name}/package.json`);
    return true;
  } catch {
    return false;
  }
}

/** The argument for `npm install`: the package's name, or the folder if this is a clone of the repository. */
function packageFrom(root: string): string {
  const here = fileURLToPath(new URL('../../..', unpacked(import.meta.url)));
  return /[\\/]node_modules[\\/]/.test(here) ? 'threadkeeper' : relative(root, here);
}

function json(content: object): string {
  return `${JSON.stringify(content, null, 2)}\n`;
}
