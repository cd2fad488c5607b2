/** examples/service inside a framework, which takes the place of its main.ts. */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { makeShop } from '../support/installed-shop.ts';
import { isolated } from '../support/loopback-only.ts';
import { FRAMEWORKS, writeFiles } from './frameworks.ts';

interface ServiceHost {
  readonly packages: readonly string[];
  readonly files: Readonly<Record<string, string>>;
  /** A module that imports the app, and that the framework may evaluate again without it. */
  readonly importer: string;
}

const NEXT = JSON.parse(readFileSync(new URL('../../../examples/next/package.json', import.meta.url), 'utf8'));
const KIT = FRAMEWORKS.SvelteKit?.project;

export const SERVICE_HOSTS: Readonly<Record<string, ServiceHost>> = {
  'Next.js': {
    packages: ['next', 'react', 'react-dom'].map((name) => `${name}@${NEXT.dependencies[name]}`),
    files: {
      'next.config.mjs': "export default { serverExternalPackages: ['threadkeeper'] };",
      'instrumentation.js': `export async function register() {
        if (process.env.NEXT_RUNTIME === 'nodejs') await (await import('./service.ts')).app.start();
      }`,
      'app/[...path]/route.js': `import { routes } from '../../service.ts';
        export const GET = (request) => routes.fetch(request);
        export const PUT = GET;`,
    },
    importer: 'app/[...path]/route.js',
  },
  SvelteKit: {
    packages: KIT?.packages ?? [],
    files: {
      'vite.config.js': KIT?.files['vite.config.js'] ?? '',
      'src/app.html': KIT?.files['src/app.html'] ?? '',
      'src/hooks.server.js': "import { app } from '../service.ts'; export const init = () => app.start();",
      'src/routes/[...path]/+server.js': `import { routes } from '../../../service.ts';
        export const fallback = ({ request }) => routes.fetch(request);`,
    },
    importer: 'src/routes/[...path]/+server.js',
  },
};

/** Installs first, and then runs where there is only loopback. Rejects with the output if a check fails. */
export async function tryService(name: string): Promise<string> {
  const host = SERVICE_HOSTS[name];
  if (host === undefined) throw new Error(`expected one of ${Object.keys(SERVICE_HOSTS).join(', ')}, found ${name}`);
  const { project, pack, run, remove } = makeShop('service');
  try {
    await pack();
    // The framework compiles, and may not accept the example's compiler.
    rmSync(join(project, 'tsconfig.json'));
    await run('npm', 'pkg', 'delete', 'devDependencies');
    writeFiles(project, Object.entries(host.files));
    const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'];
    await run('npm', 'install', ...flags, '../threadkeeper.tgz', ...host.packages);
    return await run(...isolated(process.execPath, join(import.meta.dirname, 'service-reloads.js'), name));
  } finally {
    await remove();
  }
}
