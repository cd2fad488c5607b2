/**
 * `threadkeeper init [DIR]`: writes an app with a handler and a workflow into a new or existing project. If one of the files already
 * exists, it writes nothing. The rc file lists the pipelines, so that `threadkeeper start` can run the project too.
 */

import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '../../../core/kit/errors.ts';
import { stripsTypes } from '../../kit/typescript-modules.ts';
import { ExitCode } from './exit-code.ts';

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
    { name: 'orders', topic: 'orders', handler: `./plugins/order.${extension}` },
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

const WORKFLOW = `/** A workflow. Each order has one run, which continues after a restart. */

import { defineTopic, fields, number } from 'threadkeeper/plugin';
import { defineWorkflow } from 'threadkeeper/workflow';

export const orders = defineTopic('orders', fields({ cents: number() }));

export default defineWorkflow({
  name: 'order',
  version: 1,
  topic: orders,
  startOn: 'placed',
  async run({ data }, { step, sleep, waitFor, race }) {
    // Effects belong in steps. A failed step is retried, and a finished one keeps its result.
    const receipt = await step('charge', () => \`charged \${data.cents} cents\`);
    await race({ packed: () => waitFor('packed'), late: () => sleep('pack', 500) });
    return await step('ship', () => \`\${receipt}, and shipped\`);
  },
});
`;

const APP = `import { defineApp } from 'threadkeeper';

// Import this anywhere. It runs the pipelines of .threadkeeperrc.json.
// A server calls app.start() at boot, so that timers fire before the first request.
export const app = defineApp();
`;

/** Always JavaScript: most TypeScript projects refuse imports that end in `.mts`. */
const demo = (extension: string) => `import { app } from './jobs.${extension}';
import { guests } from './plugins/greeter.${extension}';
import { orders } from './plugins/order.${extension}';

console.log(await app.request(guests, { type: 'arrived', partitionkey: 'ada', data: { name: 'Ada' } }));
console.log(await app.request(orders, { type: 'placed', partitionkey: crypto.randomUUID(), data: { cents: 500 } }));
await app.stop();
`;

const DEMO_FILE = 'try-jobs.mjs';

/** @returns the exit code: 1 if a file already exists or cannot be written */
export function runInit(directory: string): ExitCode {
  const root = resolve(directory);
  // .mjs is a module in every project. Node.js runs TypeScript from 22.18 on, and before that with tsx.
  const isTyped = existsSync(join(root, 'tsconfig.json')) && (stripsTypes() || isInstalledIn(root, 'tsx'));
  const extension = isTyped ? 'mts' : 'mjs';
  const start = `${isTyped && !stripsTypes() ? 'npx tsx' : 'node'} ${DEMO_FILE}`;
  // Many projects have a folder of this name, which git must not ignore.
  const data = existsSync(join(root, 'data')) ? 'threadkeeper-data' : 'data';
  const manifest = { name: 'my-app', private: true, type: 'module', scripts: { start } };
  const files: readonly (readonly [path: string, content: string])[] = [
    ['.threadkeeperrc.json', json(configuration(extension, data))],
    [`plugins/greeter.${extension}`, HANDLER],
    [`plugins/order.${extension}`, WORKFLOW],
    [`jobs.${extension}`, APP],
    [DEMO_FILE, demo(extension)],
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
      `  ${start}`,
    ].join('\n'),
  );
  return ExitCode.ok;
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
  const here = fileURLToPath(new URL('../../../..', import.meta.url));
  return /[\\/]node_modules[\\/]/.test(here) ? 'threadkeeper' : relative(root, here);
}

function json(content: object): string {
  return `${JSON.stringify(content, null, 2)}\n`;
}
