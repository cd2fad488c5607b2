/** `threadkeeper config` as a user types it, against a process of its own; and SIGHUP. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/config commands');

const directory = makeTemporaryDirectory('config-commands');
const rcFile = join(directory.path, 'rc.json');
let running: ThreadkeeperProcess | null = null;

async function end(): Promise<void> {
  await running?.kill9();
  running = null;
}
t.after(async () => {
  await end();
  directory.remove();
});

interface Said {
  readonly everyMs?: number;
  readonly inFlightMax?: number;
  readonly options?: Readonly<Record<string, unknown>>;
}

function content({ everyMs = 50, inFlightMax = 100, options = { root: '/sum' } }: Said = {}) {
  return {
    ensemble: { replicas: 1, clientPort: 0, inMemory: true },
    pipelines: [
      {
        name: 'ticks',
        topic: 'ticks',
        generator: { use: 'interval', options: { everyMs } },
        inFlightMax,
        handler: { use: 'znode-aggregate', options },
      },
    ],
  };
}

function write(value: unknown, file = rcFile): string {
  writeFileSync(file, typeof value === 'string' ? value : JSON.stringify(value));
  return file;
}

/** The first tests share a process, and go on from each other's configurations. */
async function begin(): Promise<ThreadkeeperProcess> {
  running ??= await startThreadkeeper([write(content())], { cwd: directory.path });
  return running;
}

function config(of: ThreadkeeperProcess, ...args: readonly string[]) {
  return typeCommand(['config', ...args, '--client-port', String(of.clientPorts[0])], { cwd: directory.path });
}

/** The numbers and comments of the history. */
async function historyOf(of: ThreadkeeperProcess): Promise<readonly (readonly [number: number, comment: string])[]> {
  const { stdout } = await config(of, 'history', '--json');
  const entries: readonly { readonly number: number; readonly comment: string }[] = JSON.parse(stdout);
  return entries.map(({ number, comment }) => [number, comment] as const);
}

t('files that are no configuration are refused with exit code 2, and everything runs as before', async () => {
  const run = await begin();
  mkdirSync(join(directory.path, 'folder.json'), { recursive: true });
  const hostile: readonly (readonly [name: string, text: string | null, complaint: RegExp])[] = [
    ['no-such.json', null, /no such file/],
    ['folder.json', null, /a file that can be read/],
    ['large.json', `{"znodes": {"/a": "${'x'.repeat(4 << 20)}"}}`, /of at most 4194304 bytes, found 41943\d\d bytes/],
    ['half.json', '{"pipelines": [{', /a file that can be read/],
    ['bytes.json', '\u0000\ufffd\u0001', /a file that can be read/],
    ['deep.json', '['.repeat(200_000), /a file that can be read/],
    ['list.json', '[]', /expected an object/],
    ['unknown.json', '{"pipelins": []}', /did you mean pipelines/],
    ['proto.json', '{"__proto__": {"pipelines": []}}', /the unknown key __proto__/],
    [
      'twice.json',
      JSON.stringify({
        pipelines: [
          { name: 'a', topic: 't' },
          { name: 'a', topic: 't' },
        ],
      }),
      /a second "a"/,
    ],
    ['options.json', JSON.stringify(content({ options: { rot: 1 } })), /handler\.options\.rot: expected a known key/],
    ['zoo.cfg', 'tickTime=2000\n', /a zoo\.cfg has no pipelines/],
    ['package.json', '{"name": "x"}', /a property "threadkeeper"/],
  ];
  for (const [name, text, complaint] of hostile) {
    const file = join(directory.path, name);
    if (text !== null) write(text, file);
    const { exitCode, stderr } = await config(run, 'apply', file);
    assert.match(stderr, complaint, name);
    assert.is(exitCode, 2, name);
  }
  const plugin = write({ ...content(), plugins: ['./no-such-plugin.mjs'] }, join(directory.path, 'plugin.json'));
  const failed = await config(run, 'plan', plugin);
  assert.is(failed.exitCode, 4);
  assert.match(failed.stderr, /plugin \.\/no-such-plugin\.mjs failed in load/);
  assert.equal(await historyOf(run), [[1, 'start']]);
});

t('plan, apply, history and rollback, in words and as JSON', async () => {
  const run = await begin();
  const next = write(content({ inFlightMax: 7 }), join(directory.path, 'next.json'));
  const plan = await config(run, 'plan', 'next.json');
  assert.is(plan.exitCode, 0);
  assert.match(
    plan.stdout,
    /next\.json compared with configuration 1:\n {2}change pipeline {2}ticks: its handler \(inFlightMax\)\n/,
  );
  const dry = await config(run, 'apply', next, '--dry-run', '--json');
  assert.equal([dry.exitCode, JSON.parse(dry.stdout).changed], [0, false]);
  assert.equal(await historyOf(run), [[1, 'start']]);
  const applied = await config(run, 'apply', next, '--comment', 'fewer at once');
  assert.is(applied.exitCode, 0, applied.stderr);
  assert.match(applied.stdout, /\napplied as configuration 2\n$/);
  const again = await config(run, 'apply', next, '--json');
  assert.equal([again.exitCode, JSON.parse(again.stdout).changed, JSON.parse(again.stdout).number], [0, false, 2]);
  const back = await config(run, 'rollback', '1', '--json');
  assert.equal([back.exitCode, JSON.parse(back.stdout).number], [0, 3]);
  assert.equal(await historyOf(run), [
    [3, 'rollback to 1'],
    [2, 'fewer at once'],
    [1, 'start'],
  ]);
  const missing = await config(run, 'rollback', '77');
  assert.is(missing.exitCode, 1);
  assert.match(missing.stderr, /there is no configuration 77 \(kept: 1 to 3\); config history lists them/);
});

t('SIGHUP applies the file that the process was started with, or says why not, and the process lives on', async () => {
  const run = await begin();
  write(content({ everyMs: 20 }));
  run.hangUp();
  await eventually(() => run.stderr.includes('as configuration 4'));
  write('{ "pipelines": [');
  run.hangUp();
  await eventually(() => /SIGHUP, not applied: .*rc\.json/.test(run.stderr));
  write({ ...content({ everyMs: 20 }), ensemble: { replicas: 3, clientPort: 0, inMemory: true } });
  run.hangUp();
  await eventually(() => run.stderr.includes('needs a restart: ensemble.replicas'));
  assert.equal((await historyOf(run)).slice(0, 2), [
    [4, 'SIGHUP'],
    [3, 'rollback to 1'],
  ]);
  assert.is(await run.signal('SIGTERM'), 0);
});

t('a process that does not run is exit code 3; one without pipelines says so', async () => {
  const nobody = await typeCommand(['config', 'history', '--client-port', '1']);
  assert.is(nobody.exitCode, 3);
  await end();
  running = await startThreadkeeper([write(content()), '--no-pipelines'], { cwd: directory.path });
  const without = await config(running, 'plan');
  assert.is(without.exitCode, 1);
  assert.match(without.stderr, /the runtime was started without pipelines/);
  // Nor does a signal end it.
  running.hangUp();
  await eventually(() => running?.stderr.includes('SIGHUP, not applied') === true);
});

t('lint tells everything at once, with the exit codes of start, and starts nothing', async () => {
  const lint = (value: unknown, ...flags: readonly string[]) =>
    typeCommand(['config', 'lint', write(value, join(directory.path, 'lint.json')), ...flags], { cwd: directory.path });
  const fine = await lint(content());
  const file = join(directory.path, 'lint.json');
  assert.equal([fine.exitCode, fine.stdout], [0, `ok: no problems in ${file}\n`]);
  const wrong = await lint(content({ everyMs: 0, options: { rot: 1 } }), '--json');
  assert.is(wrong.exitCode, 2);
  const { errors, warnings } = JSON.parse(wrong.stdout);
  assert.equal(
    errors.map(({ key }: { readonly key: string }) => key),
    ['pipelines[0].generator.options.everyMs', 'pipelines[0].handler.options.rot', 'pipelines[0].handler.options.root'],
  );
  assert.equal(warnings, []);
  const { pipelines } = content();
  const plugin = await lint({ pipelines, plugins: ['./no-such-plugin.mjs'] });
  assert.is(plugin.exitCode, 4);
  // Loaded to be looked at, and with work of its own that never ends.
  write('setInterval(() => {}, 1000); export default {};', join(directory.path, 'busy.mjs'));
  const busy = write({ pipelines, plugins: ['./busy.mjs'] }, join(directory.path, 'busy.json'));
  const ended = await runThreadkeeper(['config', 'lint', busy], { cwd: directory.path });
  assert.match(ended.stdout, /busy\.mjs/);
  assert.is((await runThreadkeeper(['config', 'print', busy], { cwd: directory.path })).exitCode, 0);
  const [pipeline] = pipelines;
  const warned = await lint({ propagator: 'memory', pipelines: [{ ...pipeline, handler: null }] });
  assert.is(warned.exitCode, 0);
  assert.match(
    warned.stdout,
    /^warning .*pipelines\[0\]\.topic: no pipeline reads topic ticks.*\(unread-topic\)\n0 errors, 1 warning\n$/,
  );
  const unreadable = await lint('{');
  assert.equal([unreadable.exitCode, /\n1 error, 0 warnings\n$/.test(unreadable.stdout)], [2, true]);
});

t('after a restart the file wins over what was applied last, and is recorded as a new one', async () => {
  await end();
  const dataDir = join(directory.path, 'data');
  const durable = (inFlightMax: number) => ({
    ...content({ inFlightMax }),
    ensemble: { replicas: 1, clientPort: 0, dataDir },
  });
  const first = await startThreadkeeper([write(durable(1))], { cwd: directory.path });
  running = first;
  const next = write(durable(2), join(directory.path, 'next.json'));
  assert.is((await config(first, 'apply', next)).exitCode, 0);
  assert.is(await first.signal('SIGTERM'), 0);
  const second = await startThreadkeeper([rcFile], { cwd: directory.path });
  running = second;
  await eventually(async () => (await historyOf(second)).length === 3);
  assert.equal((await historyOf(second))[0], [3, 'start']);
  assert.match(second.stderr, /rc\.json differs from configuration 2, which was applied last; it runs as number 3/);
  assert.is(await second.signal('SIGTERM'), 0);
  const third = await startThreadkeeper([rcFile], { cwd: directory.path });
  running = third;
  assert.is((await historyOf(third)).length, 3);
});

t("before an app's first start, lint says why it rejects what an app may accept", async () => {
  const cwd = join(directory.path, 'new-app');
  mkdirSync(cwd);
  const lint = async (value: unknown) => {
    write(value, join(cwd, '.threadkeeperrc.json'));
    const { exitCode, stdout } = await typeCommand(['config', 'lint'], { cwd });
    return { exitCode, hint: /no app has started here.*/.exec(stdout)?.[0] ?? '' };
  };
  assert.equal(await lint({ topics: { receipts: { retentionMs: 5000 } } }), { exitCode: 0, hint: '' });

  const ownGenerator = { pipelines: [{ name: 'orders', topic: 'orders', generator: 'orders' }] };
  assert.match((await lint(ownGenerator)).hint, 'defineApp({ plugins })');
  assert.match((await lint({ plugins: [['watchdog', { lettersMax: 1 }]] })).hint, 'defineApp({ plugins })');
  assert.equal(await lint({ topics: { receipts: { retention: 5000 } } }), { exitCode: 2, hint: '' });
});

t.run();
