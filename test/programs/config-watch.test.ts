/** `threadkeeper start --watch`, as someone who edits a configuration and its plugins meets it. */

import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/config watch');

const temporary = makeTemporaryDirectory('config-watch');
let directory = '';
let tests = 0;
let running: ThreadkeeperProcess | null = null;
t.before.each(() => {
  tests += 1;
  directory = join(temporary.path, String(tests));
  mkdirSync(join(directory, 'dist'), { recursive: true });
});
t.after.each(async () => {
  await running?.kill9();
  running = null;
});
t.after(() => temporary.remove());

function write(name: string, text: string): void {
  writeFileSync(join(directory, name), text);
}

/** As many editors save: another file takes the place of the old one. */
function replace(name: string, text: string): void {
  write(`${name}.new`, text);
  renameSync(join(directory, `${name}.new`), join(directory, name));
}

function content(everyMs: number): string {
  const generator = { use: 'interval', options: { everyMs } };
  return JSON.stringify({
    ensemble: { replicas: 1, clientPort: 0, inMemory: true },
    pipelines: [{ name: 'ticks', topic: 'ticks', generator, handler: { use: './dist/bill.mjs' } }],
  });
}

const BILL = `import { text } from './text.mjs';
  const handle = () => ({ znodes: [{ type: 'put', path: '/said', data: text }] });
  export default { name: 'bill', apply: ({ hooks }) => hooks.handler.for('bill').tap(() => ({ create: () => ({ handle }) })) };`;

function saying(text: string): string {
  return `export const text = '${text}';`;
}

async function begin(): Promise<ThreadkeeperProcess> {
  write('rc.json', content(20));
  write('dist/bill.mjs', BILL);
  write('dist/text.mjs', saying('one'));
  running = await startThreadkeeper(['rc.json', '--watch'], { cwd: directory });
  return running;
}

async function hasSaid(run: ThreadkeeperProcess, text: string): Promise<void> {
  const client = connect(run.connectString);
  try {
    await eventually(async () => String((await client.getData('/said')).data) === text);
  } finally {
    await client.close();
  }
}

function tells(run: ThreadkeeperProcess, line: RegExp): Promise<unknown> {
  return eventually(() => line.test(run.stderr)).catch(() => assert.match(run.stderr, line, run.stderr));
}

t(
  'edited code and configuration are applied by themselves, in place or as another file, and each is told in a line',
  async () => {
    const run = await begin();
    await hasSaid(run, 'one');
    write('dist/text.mjs', saying('two'));
    await hasSaid(run, 'two');
    await tells(run, /^\S+ [A-Z]+ +\[runtime\] dist\/text\.mjs changed, applied .*rc\.json as configuration 2$/m);
    for (const [index, text] of ['three', 'four'].entries()) {
      replace('dist/text.mjs', saying(text));
      await hasSaid(run, text);
      await tells(run, new RegExp(`dist/text\\.mjs changed, applied .* as configuration ${index + 3}$`, 'm'));
    }
    replace('rc.json', content(30));
    await tells(run, /^\S+ [A-Z]+ +\[runtime\] rc\.json changed, applied .*rc\.json as configuration 5$/m);
    assert.is(await run.signal('SIGTERM'), 0);
  },
);

t('files that are half saved change nothing, and the whole ones are applied', async () => {
  const run = await begin();
  await hasSaid(run, 'one');
  write('dist/text.mjs', "export const text = 'tw");
  await tells(
    run,
    /^\S+ [A-Z]+ +\[runtime\] dist\/text\.mjs changed, not applied: plugin \.\/dist\/bill\.mjs failed.*$/m,
  );
  write('rc.json', '{ "pipelines": [');
  await tells(run, /^\S+ [A-Z]+ +\[runtime\] rc\.json changed, not applied: .*rc\.json.*$/m);
  write('rc.json', content(20));
  write('dist/text.mjs', saying('two'));
  await hasSaid(run, 'two');
});

t('a build that removes its directory and writes it again is applied once it is whole', async () => {
  const run = await begin();
  await hasSaid(run, 'one');
  rmSync(join(directory, 'dist'), { recursive: true });
  await tells(run, /changed, not applied/);
  mkdirSync(join(directory, 'dist'));
  write('dist/bill.mjs', BILL.replace('./text.mjs', './words.mjs'));
  write('dist/words.mjs', saying('built'));
  await hasSaid(run, 'built');
  write('dist/words.mjs', saying('built again'));
  await hasSaid(run, 'built again');
});

/** As the kubelet updates a ConfigMap: it fills a new directory, swaps the link `..data`, and removes the old directory. */
function mount(version: number, everyMs: number, text: string): void {
  mkdirSync(join(directory, `..${version}/dist`), { recursive: true });
  write(`..${version}/rc.json`, content(everyMs));
  write(`..${version}/dist/bill.mjs`, BILL);
  write(`..${version}/dist/text.mjs`, saying(text));
  symlinkSync(`..${version}`, join(directory, '..data_tmp'));
  renameSync(join(directory, '..data_tmp'), join(directory, '..data'));
  rmSync(join(directory, `..${version - 1}`), { recursive: true, force: true });
}

t('each update of a Kubernetes ConfigMap is applied, to the configuration or only to code', async () => {
  rmSync(join(directory, 'dist'), { recursive: true });
  mount(1, 20, 'one');
  for (const name of ['rc.json', 'dist']) symlinkSync(`..data/${name}`, join(directory, name));
  running = await startThreadkeeper(['rc.json', '--watch'], { cwd: directory });
  await hasSaid(running, 'one');
  mount(2, 30, 'one');
  await tells(running, /\] rc\.json.* changed, applied .* as configuration 2$/m);
  mount(3, 30, 'three');
  await hasSaid(running, 'three');
  assert.not.match(running.stderr, 'not applied');
});

t('a configuration behind a link is applied when the link is swapped, and when its target is edited', async () => {
  const plain = (everyMs: number): string => content(everyMs).replace('./dist/bill.mjs', 'log');
  for (const name of ['a', 'b']) mkdirSync(join(directory, name));
  write('a/rc.json', plain(1e6));
  write('b/rc.json', plain(2e6));
  symlinkSync('a', join(directory, 'current'));
  symlinkSync('current/rc.json', join(directory, 'rc.json'));
  running = await startThreadkeeper(['rc.json', '--watch'], { cwd: directory });
  write('a/rc.json', plain(3e6));
  await tells(running, /rc\.json changed, applied .* as configuration 2$/m);
  symlinkSync('b', join(directory, 'next'));
  renameSync(join(directory, 'next'), join(directory, 'current'));
  await tells(running, /rc\.json changed, applied .* as configuration 3$/m);
});

t('without a configuration file there is nothing to watch, which is told', async () => {
  running = await startThreadkeeper(['--watch', '--in-memory', '--replicas', '1', '--client-port', '0'], {
    cwd: directory,
  });
  await tells(running, /^\S+ [A-Z]+ +\[runtime\] --watch cannot see all changes: there is no configuration file$/m);
  assert.is(await running.signal('SIGTERM'), 0);
});

t("an rc module's edited imports are read again, unless that would make an app or a lasting plugin anew", async () => {
  const evaluated = (name: string): string => `console.error('evaluated ${name}');`;
  const files = {
    'dist/text.mjs': saying('one'),
    'dist/bill.mjs': `import '../pool.mjs'; ${BILL}`,
    'dist/copy.mjs': BILL.replaceAll("'bill'", "'copy'").replace(
      /\(\) => \(\{ znodes.*/,
      "() => console.error('copy', text);",
    ),
    'pool.mjs': evaluated('pool'),
    'level.mjs': '',
    'audit.mjs': `import './level.mjs'; ${evaluated('audit')} export default { name: 'audit', apply() {} };`,
    'app.mjs': `import { defineApp } from '${import.meta.resolve('threadkeeper')}'; ${evaluated('app')} export const app = defineApp();`,
    'rc.mjs': `import bill from './dist/bill.mjs'; import audit from './audit.mjs'; import './app.mjs';
      const { ensemble, pipelines: [ticks] } = ${content(50)};
      const copy = { name: 'copy', topic: 'ticks', handler: { use: './dist/copy.mjs', threads: 0 } };
      export default { ensemble, plugins: [audit], pipelines: [{ ...ticks, handler: bill }, copy] };`,
  };
  for (const [name, text] of Object.entries(files)) write(name, text);
  const run = await startThreadkeeper(['rc.mjs', '--watch'], { cwd: directory });
  running = run;
  await hasSaid(run, 'one');
  replace('dist/text.mjs', 'export const text = ;');
  await tells(run, /text\.mjs changed, not applied/);
  replace('dist/text.mjs', saying('two'));
  await hasSaid(run, 'two');
  await tells(run, /^copy two$/m);
  for (const name of ['level.mjs', 'app.mjs'] as const) {
    replace(name, `${files[name]} // edited`);
    await tells(run, new RegExp(`changes nothing that runs; needs a restart: the code of ${name}$`, 'm'));
    replace(name, files[name]);
  }
  replace('dist/text.mjs', saying('three'));
  await hasSaid(run, 'three');
  assert.equal(run.stderr.match(/(?<=^evaluated )\w+/gm), ['pool', 'audit', 'app']);
});

t.run();
