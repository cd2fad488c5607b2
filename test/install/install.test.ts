// timeout: 1800s
/**
 * A first install, outside the checkout, from the git URL of a clone: npm builds the package, packs it as for the registry, and installs
 * the tarball. It then runs a first project, every door type-checks, and its pages link to what it has.
 */

import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { propertiesOf } from '../../core/kit/properties.ts';
import { connect } from '../../runtime/client/index.ts';
import { statusOf } from '../support/http-status.ts';
import { ADD_COMMANDS, newUserEnvironment, OLD_NODE } from '../support/packages.ts';
import { PageLinks } from '../support/page-links.ts';
import { entriesOf } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('install', { timeoutMs: 1_200_000 });

const ROOT = resolve(import.meta.dirname, '../../..');
const place = makeTemporaryDirectory('install');
const clone = join(place.path, 'clone');
const project = join(place.path, 'project');
const installed = join(project, 'node_modules/threadkeeper');

/** Uses something of each door, with types that a user would write. */
const PROGRAM = `
import { start, type Runtime } from 'threadkeeper';
import { connect, type Stat } from 'threadkeeper/client';
import { defineHandler, fields, text } from 'threadkeeper/plugin';
import { startTestEnsemble } from 'threadkeeper/testing';

const runtime: Runtime = await start({ config: { ensemble: { inMemory: true, clientPort: 0 } } });
const stat: Stat | null = await runtime.client().exists('/greetings');
const client = connect('localhost:2181');
const handler = defineHandler({
  name: 'greeter',
  options: fields({ greeting: text('hello') }),
  create: ({ greeting }) => ({ handle: () => ({ znodes: [{ type: 'put', path: '/a', data: greeting.toUpperCase() }] }) }),
});
const test = await startTestEnsemble();
console.log(stat, client, handler, test);
`;
const MISSPELT = `
import { start } from 'threadkeeper';
start({ config: { ensembel: {} } });
`;
const THREADED = `
import { threadId } from 'node:worker_threads';
import { defineJob } from 'threadkeeper/workflow';
export const where = defineJob({ name: 'where', file: import.meta.url, threads: 1, run: (): number => threadId });
`;
const ASKING = `
import { defineApp } from 'threadkeeper';
import { runsOf } from 'threadkeeper/workflow';
import { where } from './where.ts';
await using app = defineApp({ handlers: [where], config: { ensemble: { inMemory: true } } });
const jobs = runsOf(app, where);
const { key } = await jobs.start({});
console.log('on thread', await jobs.result(key));
`;

async function run(command: string, args: readonly string[], cwd: string): Promise<string> {
  const env = newUserEnvironment();
  const { stdout } = await promisify(execFile)(command, args, { cwd, env, maxBuffer: 16 * 1024 * 1024 });
  return stdout;
}

t.before(async () => {
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  // Without its history: npm clones it two more times.
  await run('git', ['clone', '--quiet', '--depth', '1', pathToFileURL(ROOT).href, clone], place.path);
  const [npm, ...adding] = ADD_COMMANDS.npm;
  await run(npm, [...adding, `git+${pathToFileURL(clone).href}`], project);
});
t.after(() => place.remove());

t('the package type-checks at every door, and runs what init writes', async () => {
  writeFileSync(join(project, 'program.ts'), PROGRAM);
  writeFileSync(join(project, 'misspelt.ts'), MISSPELT);
  // The user's own compiler and Node.js types, which are the same packages here.
  for (const name of ['@types/node', 'undici-types']) {
    cpSync(join(ROOT, 'node_modules', name), join(project, 'node_modules', name), { recursive: true });
  }
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const options = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2023', '--types', 'node'];
  const compiling = run(process.execPath, [compiler, ...options, 'program.ts', 'misspelt.ts'], project);
  await assert.rejects(compiling, (error: unknown) => {
    const errors = String(propertiesOf(error).stdout).match(/^\S.*: error .*$/gm) ?? [];
    return errors.length === 1 && /^misspelt\.ts.* 'ensembel' does not exist/.test(errors[0] ?? '');
  });

  await run('npx', ['threadkeeper', 'init'], project);
  const main = join(installed, 'dist/runtime/app/cli/main.js');
  const running = await startThreadkeeper(['--client-port', '0', '--ui-port', '0'], { cwd: project, main });
  const client = connect(running.connectString);
  try {
    await assert.rejects(client.getChildren('/threadkeeper'), /ACL does not permit/);
    assert.match(
      (await runThreadkeeper([], { cwd: project, main: 'try-jobs.mjs' })).stdout,
      /visit 1\nmailed ada\n.*shipped/,
    );
    const page = / page=(\S+)/.exec(running.stdout)?.[1] ?? 'no page';
    const files = [...(await (await fetch(page)).text()).matchAll(/ (?:href|src)="\.\/([^"]+)"/g)];
    assert.ok(files.length > 5);
    for (const [, path] of files) assert.is(await statusOf(`${page}${path}`), 200, path);
  } finally {
    await client.close();
    assert.is(await running.signal('SIGTERM'), 0);
  }
});

t('a plugin in TypeScript runs on a thread, without tsx', async () => {
  writeFileSync(join(project, 'where.ts'), THREADED);
  writeFileSync(join(project, 'ask.ts'), ASKING);
  assert.not(existsSync(join(project, 'node_modules/tsx')));
  assert.match(await run(process.execPath, ['ask.ts'], project), /^on thread [1-9]/m);
});

t('the package has only the declaration files that an entry point reaches', () => {
  assert.ok(existsSync(join(installed, 'dist/runtime/app/index.d.ts')));
  assert.not(existsSync(join(installed, 'dist/runtime/cli/program.d.ts')));
});

t('on an older Node.js, the command and each entry point name the version that they need', async () => {
  const [npm, ...adding] = ADD_COMMANDS.npm;
  const folder = join(place.path, 'old');
  await run(npm, [...adding, '--prefix', folder, `old-node@npm:${OLD_NODE}`], place.path);
  const errorOf = (...args: string[]): Promise<string> =>
    run(join(folder, 'node_modules/old-node/bin/node'), args, project).then(
      () => 'no error',
      (error) => error.stderr,
    );
  const line = 'threadkeeper needs Node\\.js 26[.\\d]* or newer, but this is 20\\.11\\.1\n';
  assert.match(await errorOf(join(installed, 'dist/runtime/app/cli/main.js'), 'start'), new RegExp(`^${line}$`));
  assert.match(await errorOf(join(clone, 'runtime/build/main.mjs')), new RegExp(`^${line}$`));
  for (const entry of entriesOf(installed).map((path) => `threadkeeper${path.slice(1)}`)) {
    assert.match(await errorOf('--input-type=module', '-e', `import '${entry}'`), new RegExp(line), entry);
    assert.match(await errorOf('-e', `require('${entry}')`), new RegExp(line), entry);
  }
});

t('every link of a page in the package leads to a file and a heading in the package', () => {
  const pages = readdirSync(installed, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.md'));
  const links = new PageLinks(installed);
  assert.ok(pages.includes('docs/getting-started.md'));
  assert.equal(
    ['llms.txt', ...pages].flatMap((page) => links.deadLinksOf(page)),
    [],
  );
});

t('packing begins without what earlier builds have left', async () => {
  const left = join(clone, 'dist/core/removed.js');
  mkdirSync(dirname(left), { recursive: true });
  writeFileSync(left, '');
  await run('npm', ['run', 'prepack'], clone);
  assert.not(existsSync(left));
});

t.run();
