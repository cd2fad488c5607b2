/** A project for each framework: the files of its section in the docs, the workflow of examples/next, and a route. */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { makeShop } from '../support/installed-shop.ts';
import { isolated } from '../support/loopback-only.ts';
import { readPage } from '../support/page-files.ts';

export interface Framework {
  /** The folder of the workflow. */
  readonly lib: string;
  /** Absent: examples/next as it is. */
  readonly project?: { readonly packages: readonly string[]; readonly files: Readonly<Record<string, string>> };
  /** Files that examples/next needs for the test. */
  readonly added?: Readonly<Record<string, string>>;
  /** Without a server: the commands that run the project's tests. */
  readonly tests?: readonly string[];
  /** Shell commands. `serve` runs in a copy of the folder `output`, which has its own packages if it `isTraced`. */
  readonly server?: {
    readonly dev: string;
    readonly builds: readonly [string, string];
    readonly output: string;
    readonly isTraced: boolean;
    readonly serve: string;
    /** For a framework that cannot wait for both: the command that waits for steps, and not for requests. */
    readonly serveForSteps?: string;
    readonly serveCluster?: string;
  };
}

const REQUEST = "app.request('order', { type: 'start', partitionkey: id, data: { item } })";
const STREAM = "app.streamResponse('order', 'slow', request)";

/** What the route `/late` does: it records that the server has accepted the request, waits, and then calls the app. */
const LATE = `import { appendFileSync } from 'node:fs';
  import { setTimeout as pause } from 'node:timers/promises';
  import type { App } from 'threadkeeper';
  export async function late(app: App, { id, item, ms }: { id: string; item: string; ms: number }) {
    appendFileSync(String(process.env.ACCEPTED), id + '\\n');
    await pause(ms);
    return await ${REQUEST};
  }`;

const COMPILED = {
  dev: 'tsx watch src/main.ts',
  builds: ['tsc', 'tsc'],
  output: 'dist',
  isTraced: false,
  serve: 'node main.js',
} as const;
const COMPILER = ['@types/node@26.6.13', 'tsx@4.23.16', 'typescript@5.9.3'];
const COMMONJS = {
  'package.json': '{ "private": true }',
  'tsconfig.json': `{ "include": ["src"], "compilerOptions": { "module": "nodenext", "target": "es2022", "outDir": "dist",
    "strict": true, "skipLibCheck": true, "experimentalDecorators": true } }`,
};
const WITH_SERVER = {
  ...COMMONJS,
  'src/jobs.ts': new Map(filesOnPage('Nitro')).get('lib/jobs.ts') ?? '',
  'src/login.ts': `export const isAdmin = (request: Request) => request.headers.get('cookie') === 'admin=secret';
    export const userOf = (_: Request) => 'slow';`,
};
const MAIN = "import { app } from './jobs'; import { late } from './late'; import { web } from './server';";

/** Two files for each runner. Both count to 1 only if each has its own app. */
const APP_TESTS = Object.entries({
  'vitest.mjs': `import assert from 'node:assert'; import { afterAll, test } from 'vitest';
    import { isolateApps } from 'threadkeeper/testing'; import app from './app.cjs';`,
  'node.mjs': `import assert from 'node:assert'; import { after as afterAll, test } from 'node:test';
    import { isolateApps } from 'threadkeeper/testing'; import app from './app.cjs';`,
  'jest.cjs': `const assert = require('node:assert');
    const { isolateApps } = require('threadkeeper/testing'); const app = require('./app.cjs');`,
}).flatMap(([name, imports]) =>
  ['a', 'b'].map((file) => [
    `${file}-${name.replace('.', '.test.')}`,
    `${imports} afterAll(isolateApps());
      test('counts', async () => assert.equal(await app.request('visits', { type: 'visit', partitionkey: 'ada' }), 1));`,
  ]),
);

export const FRAMEWORKS: Readonly<Record<string, Framework>> = {
  'Next.js': {
    lib: 'lib',
    server: {
      dev: 'next dev',
      builds: ['next build', 'next build --webpack'],
      output: '.next/standalone',
      isTraced: true,
      serve: 'node server.js',
      serveForSteps: 'env NEXT_MANUAL_SIG_HANDLE=true node server.js',
    },
    added: {
      'app/late/route.ts': `import { app } from '@/lib/jobs'; import { late } from '@/lib/late';
        export const POST = async (request: Request) => Response.json(await late(app, await request.json()));`,
      'app/progress/route.ts': `import { app } from '@/lib/jobs'; export const GET = (request: Request) => ${STREAM};`,
    },
  },
  SvelteKit: {
    lib: 'src/lib/server',
    server: {
      dev: 'vite dev --host $HOST --port $PORT',
      builds: ['vite build', 'vite build'],
      output: 'build',
      isTraced: false,
      serve: 'node index.js',
    },
    project: {
      packages: [
        '@sveltejs/kit@3.7.0',
        '@sveltejs/adapter-node@6.0.6',
        '@sveltejs/vite-plugin-svelte@7.4.0',
        'svelte@5.63.0',
        'vite@8.4.6',
      ],
      files: {
        'vite.config.js': `import adapter from '@sveltejs/adapter-node';
          import { sveltekit } from '@sveltejs/kit/vite';
          export default { plugins: [sveltekit({ adapter: adapter() })] };`,
        'src/app.html': '<html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>',
        'src/routes/late/+server.js': `import { app } from '../../lib/server/jobs'; import { late } from '../../lib/server/late';
          export const POST = async ({ request }) => Response.json(await late(app, await request.json()));`,
        'src/routes/progress/+server.js': `import { app } from '../../lib/server/jobs'; export const GET = ({ request }) => ${STREAM};`,
        'src/routes/orders/+server.js': `import { app } from '../../lib/server/jobs';
          export async function POST({ request }) {
            const { id, item } = await request.json();
            return Response.json(await ${REQUEST});
          }`,
      },
    },
  },
  Nitro: {
    lib: 'lib',
    server: {
      dev: 'nitro dev',
      builds: ['nitro build', 'nitro build'],
      output: '.output/server',
      isTraced: true,
      serve: 'node index.mjs',
    },
    project: {
      packages: ['nitropack@2.14.0'],
      files: {
        'nitro.config.js':
          "export default { compatibilityDate: '2026-01-01', $production: { buildDir: '.nitro-build' } };",
        'routes/late.post.js': `import { app } from '../lib/jobs'; import { late } from '../lib/late';
          export default defineEventHandler(async (event) => await late(app, await readBody(event)));`,
        'routes/progress.get.js': `import { app } from '../lib/jobs'; export default fromWebHandler((request) => ${STREAM});`,
        'routes/orders.post.js': `import { app } from '../lib/jobs';
          export default defineEventHandler(async (event) => {
            const { id, item } = await readBody(event);
            return await ${REQUEST};
          });`,
      },
    },
  },
  NestJS: {
    lib: 'src',
    server: COMPILED,
    project: {
      packages: [
        ...['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@11.2.12`),
        '@whatwg-node/server@0.10',
        ...COMPILER,
      ],
      files: {
        ...COMMONJS,
        'src/warehouse.service.ts': "import { pack } from './warehouse'; export class Warehouse { pack = pack; }",
        'src/main.ts': `import { Body, Controller, Inject, Module, Post } from '@nestjs/common';
          import { NestFactory } from '@nestjs/core';
          import { createServerAdapter } from '@whatwg-node/server';
          import { Jobs } from './jobs';
          import { late } from './late';
          import { mountJobsPage } from './jobs-page';
          import { Warehouse } from './warehouse.service';
          @Controller() class Orders {
            constructor(@Inject(Jobs) readonly jobs: Jobs) {}
            @Post('late') late(@Body() body: never) { return late(this.jobs.app, body); }
            @Post('orders') place(@Body() { id, item }: { id: string; item: string }) { return this.jobs.${REQUEST}; }
          }
          @Module({ controllers: [Orders], providers: [Jobs, Warehouse] }) class Shop {}
          NestFactory.create(Shop).then((nest) => {
            mountJobsPage(nest);
            nest.use('/progress', createServerAdapter((request: Request) => nest.get(Jobs).${STREAM}));
            return nest.enableShutdownHooks().listen(Number(process.env.PORT));
          });`,
      },
    },
  },
  Express: {
    lib: 'src',
    server: { ...COMPILED, serveCluster: 'node cluster.js' },
    project: {
      packages: ['express@5.3.0', '@types/express@5', '@whatwg-node/server@0.10', ...COMPILER],
      files: {
        ...WITH_SERVER,
        'src/main.ts': `${MAIN}
          web.post('/orders', async ({ body: { id, item } }, response) => response.json(await ${REQUEST}));
          web.post('/late', async ({ body }, response) => response.json(await late(app, body)));`,
      },
    },
  },
  Fastify: {
    lib: 'src',
    server: COMPILED,
    project: {
      packages: ['fastify@5.12.10', ...COMPILER],
      files: {
        ...WITH_SERVER,
        'src/main.ts': `${MAIN}
          web.post<{ Body: { id: string; item: string } }>('/orders', ({ body: { id, item } }) => ${REQUEST});
          web.post('/late', ({ body }) => late(app, body as never));
          web.listen({ host: process.env.HOST, port: Number(process.env.PORT) });`,
      },
    },
  },
  Vitest: {
    lib: 'lib',
    tests: [
      'node_modules/.bin/vitest run --testTimeout 60000 order.test vitest.test',
      'node_modules/.bin/jest --runInBand --testTimeout 60000 jest.test',
      'node --test a-node.test.mjs b-node.test.mjs',
      'test ! -e data',
    ],
    project: {
      packages: ['vitest@5.1.2', 'jest@30.5.2'],
      files: {
        ...Object.fromEntries(APP_TESTS),
        'app.cjs': `const handle = (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 });
          const visits = require('threadkeeper/plugin').defineHandler({ name: 'visits', state: true, create: () => ({ handle }) });
          module.exports = require('threadkeeper').defineApp({ handlers: [visits] });`,
      },
    },
  },
};

/** The files that the manual and examples/frameworks show under a heading. */
export function filesOnPage(heading: string): readonly (readonly [name: string, code: string])[] {
  const section = ['docs/apps.md', 'examples/frameworks/README.md']
    .flatMap((path) => readPage(path).text.split(/^###? /m))
    .filter((text) => text.startsWith(heading))
    .join('');
  return [...section.matchAll(/`([^`\s]+)`:\n\n```[jt]s\n(.*?)^```$/gms)].map(([, name = '', code = '']) => [
    name,
    code,
  ]);
}

/** Installs first, and then runs where there is only loopback. Rejects with the output if a check fails. */
export async function tryFramework(name: string): Promise<string> {
  const framework = FRAMEWORKS[name];
  if (framework === undefined) throw new Error(`expected one of ${Object.keys(FRAMEWORKS).join(', ')}, found ${name}`);
  const { project, pack, run, remove } = makeShop('next');
  const install = (...args: readonly string[]) =>
    run('npm', 'install', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline', ...args);
  try {
    await pack();
    if (framework.project !== undefined) {
      replaceExample(project, framework.lib, [...Object.entries(framework.project.files), ...filesOnPage(name)]);
      await install('--save-dev', 'zod@4.6.7', ...framework.project.packages);
    }
    await install('../threadkeeper.tgz');
    if (framework.tests !== undefined) return await run(...isolated('sh', '-c', framework.tests.join(' 2>&1 && ')));
    writeFiles(project, Object.entries({ ...framework.added, [join(framework.lib, 'late.ts')]: LATE }));
    return await run(...isolated(process.execPath, join(import.meta.dirname, 'server-life.js'), name));
  } finally {
    await remove();
  }
}

function replaceExample(project: string, lib: string, files: readonly (readonly [string, string])[]): void {
  const kept = ['order.ts', 'warehouse.ts', 'login.ts'].map(
    (name) => [join(lib, name), readFileSync(join(project, 'lib', name), 'utf8').replaceAll('@/lib/', './')] as const,
  );
  rmSync(project, { recursive: true });
  writeFiles(project, [['package.json', '{ "private": true, "type": "module" }'], ...kept, ...files]);
}

export function writeFiles(project: string, files: readonly (readonly [string, string])[]): void {
  for (const [name, text] of files) {
    mkdirSync(dirname(join(project, name)), { recursive: true });
    writeFileSync(join(project, name), text);
  }
}
