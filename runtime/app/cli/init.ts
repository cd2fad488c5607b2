/**
 * `threadkeeper init [DIR]`: writes a configuration with one durable pipeline, and the handler plugin that it uses, into a new or
 * existing project. If one of the files already exists, it writes nothing.
 */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '../../../core/kit/errors.ts';
import { stripsTypes } from '../../kit/typescript-modules.ts';
import { ExitCode } from './exit-code.ts';

const configuration = (plugin: string) => ({
  // With it, editors explain and check every setting.
  $schema: './node_modules/threadkeeper/docs/settings.schema.json',
  strict: true,
  ensemble: { replicas: 3, clientPort: 2181, dataDir: './data', ui: {} },
  znodes: { '/config': 'initial_value' },
  propagator: 'log',
  timeline: { keepMs: 7 * 24 * 3_600_000 },
  topics: { guests: { partitions: 4, retentionMs: 7 * 24 * 3_600_000 } },
  pipelines: [
    {
      name: 'greetings',
      topic: 'guests',
      generator: { use: 'interval', options: { everyMs: 1000, type: 'arrived', key: 'ada' } },
      handler: {
        use: `./${plugin}`,
        options: { greeting: 'hello' },
        // Two to five minutes in all, which outlasts the restart of a database.
        retry: { attempts: 15, delayMs: 500, maxDelayMs: 30_000 },
      },
    },
  ],
});

/** Valid as JavaScript and as TypeScript: the schemas give the types. */
const PLUGIN = `/** A handler that counts the visits of each guest, and keeps the latest greeting in a znode. */

import { defineHandler, defineTopic, fields, number, text } from 'threadkeeper/plugin';

// Any Standard Schema works in place of \`fields\`: Zod, Valibot, ArkType.
export const guests = defineTopic('guests', fields({ tick: number() }));

export default defineHandler({
  name: 'greeter',
  topic: guests,
  state: fields({ visits: number() }),
  options: fields({ greeting: text('hello') }),
  create: ({ greeting }) => ({
    // Each key has its own state. The runtime applies the result exactly once per event, even after failures.
    handle({ time }, { key, state = { visits: 0 } }) {
      const visits = state.visits + 1;
      return {
        state: { visits },
        znodes: [{ type: 'put', path: '/greetings', data: \`\${greeting}, it is \${time}: visit \${visits} of \${key}\` }],
      };
    },
  }),
});
`;

const MANIFEST = { name: 'my-ensemble', private: true, type: 'module', scripts: { start: 'exec threadkeeper start' } };

/** @returns the exit code: 1 if a file already exists or cannot be written */
export function runInit(directory: string): ExitCode {
  const root = resolve(directory);
  // .mjs is a module in every project. Node.js runs TypeScript from 22.18 on, and before that with tsx.
  const isTyped = existsSync(join(root, 'tsconfig.json')) && (stripsTypes() || isInstalledIn(root, 'tsx'));
  const plugin = `plugins/greeter.${isTyped ? 'mts' : 'mjs'}`;
  const files: readonly (readonly [path: string, content: string])[] = [
    ['.threadkeeperrc.json', json(configuration(plugin))],
    [plugin, PLUGIN],
    ...(existsSync(join(root, 'package.json')) ? [] : ([['package.json', json(MANIFEST)]] as const)),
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
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    return ExitCode.failure;
  }
  const place = relative(process.cwd(), root);
  console.log(
    [
      ...files.map(([path]) => `wrote ${join(place, path)}`),
      '',
      'Next:',
      ...(place === '' ? [] : [`  cd ${place}`]),
      ...(isInstalledIn(root, 'threadkeeper') ? [] : [`  npm install ${packageFrom(root)}`]),
      '  npx threadkeeper start',
      '  npx threadkeeper cli get /greetings',
    ].join('\n'),
  );
  return ExitCode.ok;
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
