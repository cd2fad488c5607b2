/** A project for each framework: the files of its section in docs/frameworks.md, the workflow of examples/next, and a route. */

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
  /** Shell commands. `serve` runs in a copy of the folder `output`, which has its own packages if it `isTraced`. */
  readonly server?: {
    readonly dev: string;
    readonly builds: readonly [string, string];
    readonly output: string;
    readonly isTraced: boolean;
    readonly serve: string;
  };
}

const REQUEST = "app.request('orders', { type: 'placed', partitionkey: id, data: { item } })";

export const FRAMEWORKS: Readonly<Record<string, Framework>> = {
  'Next.js': {
    lib: 'lib',
    server: {
      dev: 'next dev',
      builds: ['next build', 'next build --webpack'],
      output: '.next/standalone',
      isTraced: true,
      serve: 'env NEXT_MANUAL_SIG_HANDLE=true node server.js',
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
    server: {
      dev: 'tsx watch src/main.ts',
      builds: ['tsc', 'tsc'],
      output: 'dist',
      isTraced: false,
      serve: 'node main.js',
    },
    project: {
      packages: [
        ...['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@11.2.12`),
        '@whatwg-node/server@0.10',
        '@types/node@20.19.43',
        'tsx@4.23.16',
        'typescript@5.9.3',
      ],
      files: {
        'package.json': '{ "private": true }',
        'tsconfig.json': `{ "include": ["src"], "compilerOptions": { "module": "nodenext", "target": "es2022", "outDir": "dist",
          "strict": true, "skipLibCheck": true, "experimentalDecorators": true } }`,
        'src/warehouse.service.ts': "import { pack } from './warehouse'; export class Warehouse { pack = pack; }",
        'src/main.ts': `import { Body, Controller, Inject, Module, Post } from '@nestjs/common';
          import { NestFactory } from '@nestjs/core';
          import { Jobs } from './jobs';
          import { mountJobsPage } from './jobs-page';
          import { Warehouse } from './warehouse.service';
          @Controller('orders') class Orders {
            constructor(@Inject(Jobs) readonly jobs: Jobs) {}
            @Post() place(@Body() { id, item }: { id: string; item: string }) { return this.jobs.${REQUEST}; }
          }
          @Module({ controllers: [Orders], providers: [Jobs, Warehouse] }) class Shop {}
          NestFactory.create(Shop).then((nest) => {
            mountJobsPage(nest);
            return nest.enableShutdownHooks().listen(Number(process.env.PORT));
          });`,
      },
    },
  },
  Vitest: { lib: 'lib', project: { packages: ['vitest@5.1.2'], files: {} } },
};

/** The files that the page shows under a heading. */
export function filesOnPage(heading: string): readonly (readonly [name: string, code: string])[] {
  const section =
    readPage('docs/frameworks.md')
      .text.split(/^## /m)
      .find((text) => text.startsWith(heading)) ?? '';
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
    if (framework.server === undefined) return await run(...isolated('node_modules/.bin/vitest', 'run'));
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
  for (const [name, text] of [['package.json', '{ "private": true, "type": "module" }'] as const, ...kept, ...files]) {
    mkdirSync(dirname(join(project, name)), { recursive: true });
    writeFileSync(join(project, name), text);
  }
}
