/**
 * The packages that tests install. The runner fetches them before its first test, into the package manager's cache. The tests
 * install with `--prefer-offline`, so a slow registry cannot make one miss its deadline.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { makeTemporaryDirectory } from './temporary-directory.ts';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('threadkeeper/package.json')));
/** Has an empty file for each package that was fetched. */
const FETCHED = join(ROOT, 'node_modules/.cache/fetched');

export const PM2 = 'pm2@7.0.4';
export const KAFKA_CLIENT = '@platformatic/kafka@2';
export const TEST_RUNNERS = ['vitest@3', 'jest@30', 'tsx@4', 'ts-jest@29', 'typescript@5'];
export const LOADERS = ['tsx@4', '@opentelemetry/instrumentation@0.223.3'];
/** Too old for the package. */
export const OLD_NODE = `node-${process.platform}-${process.arch}@20.11.1`;
export const OTHER_RXJS = { shared: ['rxjs@7.5.0', 'rxjs@7.8.1'], older: 'rxjs@6.6.7' };
export const TYPEDOC = ['typedoc@0.28.20', 'typedoc-plugin-markdown@4.14.1', 'typescript@5.9.3'];

/** Each package manager's command that adds packages. npm repeats a stalled download after a minute, instead of five. */
export const ADD_COMMANDS = {
  npm: ['npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', '--fetch-timeout=60000'],
  pnpm: ['npx', '--yes', '--prefer-offline', 'pnpm@10.34.10', 'add', '--prefer-offline'],
} as const;

type Manager = keyof typeof ADD_COMMANDS;

const PRODUCT = dependenciesOf('.', ['dependencies']);

/** What each test file installs. Add yours if it calls a package manager. */
export const INSTALLS: Readonly<Record<string, Partial<Record<Manager, readonly string[]>>>> = {
  'install/api-reference.test.ts': { npm: TYPEDOC },
  'install/install.test.ts': { npm: [...PRODUCT, OLD_NODE] },
  'install/jobs.test.ts': { npm: example('jobs') },
  'install/metering.test.ts': { npm: example('metering') },
  'install/order-workflow.test.ts': { npm: example('order-workflow') },
  // Under aliases, because one install takes one version of a name.
  'install/rxjs-versions.test.ts': {
    npm: [...PRODUCT, ...[...OTHER_RXJS.shared, OTHER_RXJS.older].map((rxjs, index) => `rxjs-${index}@npm:${rxjs}`)],
  },
  'install/service.test.ts': { npm: example('service') },
  'install/shop.test.ts': { npm: example('shop') },
  'install/store-engine.test.ts': { npm: PRODUCT, pnpm: PRODUCT },
  'interop/devices.test.ts': { npm: dependenciesOf('examples/devices/threadkeeper-plugin-mqtt', ['dependencies']) },
  'interop/events-move-shop.test.ts': { npm: [...example('shop'), KAFKA_CLIENT] },
  'interop/growing.test.ts': { npm: example('agent') },
  'interop/module-loaders.test.ts': { npm: LOADERS },
  'interop/monitoring.test.ts': { npm: PRODUCT },
  'interop/mqtt-outage.test.ts': { npm: dependenciesOf('examples/devices/threadkeeper-plugin-mqtt', ['dependencies']) },
  'interop/nats-jetstream.test.ts': {
    npm: dependenciesOf('examples/threadkeeper-plugin-nats-jetstream', ['dependencies']),
  },
  'interop/pm2.test.ts': { npm: [PM2] },
  'interop/service.test.ts': { npm: [...example('service'), KAFKA_CLIENT] },
  'page/shop.test.ts': { npm: example('shop') },
  'soak/agent.test.ts': { npm: example('agent') },
  'soak/next.test.ts': { npm: [...example('next'), ...dependenciesOf('examples/service', ['dependencies'])] },
  'soak/test-runners.test.ts': { npm: TEST_RUNNERS },
};

function example(name: string): string[] {
  return [...PRODUCT, ...dependenciesOf(`examples/${name}`, ['dependencies', 'devDependencies'])];
}

function dependenciesOf(folder: string, fields: readonly string[]): string[] {
  const manifest = JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8'));
  return fields
    .flatMap((field) => Object.entries(manifest[field] ?? {}))
    .filter(([name]) => name !== 'threadkeeper')
    .map(([name, version]) => `${name}@${version}`);
}

/** The environment of a new user's npm. Nothing of the npm that runs the tests may reach it. */
export function newUserEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_(?!config_registry)/i.test(name)));
}

/** Fetches what a test file installs, unless this checkout has fetched it before. */
export async function fetchPackages(file: string): Promise<void> {
  for (const manager of ['npm', 'pnpm'] as const) {
    const markerOf = (name: string) => join(FETCHED, `${manager}-${encodeURIComponent(name)}`);
    const missing = (INSTALLS[file]?.[manager] ?? []).filter((name) => !existsSync(markerOf(name)));
    if (missing.length === 0) continue;
    console.log(`fetching the packages of ${file} with ${manager}`);
    await fillCache(manager, missing);
    mkdirSync(FETCHED, { recursive: true });
    for (const name of missing) writeFileSync(markerOf(name), '');
  }
}

/** Only an install fetches a package's own dependencies too. */
async function fillCache(manager: Manager, packages: readonly string[]): Promise<void> {
  const project = makeTemporaryDirectory('packages');
  try {
    writeFileSync(join(project.path, 'package.json'), '{ "private": true }');
    const [command, ...args] = ADD_COMMANDS[manager];
    const options = { cwd: project.path, env: newUserEnvironment() };
    await promisify(execFile)(command, [...args, '--ignore-scripts', ...packages], options);
  } finally {
    project.remove();
  }
}
