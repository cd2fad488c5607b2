/** The command line begins with what you came for, and says why it has changed nothing. */

import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('cli-guidance');
const mail = defineJob({ name: 'mail', run: () => 'sent' });
let runtime: Runtime;
let clientPort = 0;

const type = (line: string) => typeCommand([...line.split(' '), '--client-port', `${clientPort}`]);

t.before(async () => {
  [clientPort = 0] = await findFreePorts(1);
  const ensemble = { replicas: 1, clientPort, inMemory: true };
  const pipelines = [
    { name: 'mail', topic: 'mail', propagator: { use: 'log', options: { partitions: 2 } }, handler: mail },
  ];
  runtime = await start({ config: { ensemble, propagator: 'log', pipelines }, log: () => undefined });
  const mails = runsOf(runtime, mail);
  await mails.result((await mails.start(undefined, { key: 'ada' })).key);
});

t.after(() => runtime.close());

t('status opens with the verdict and the findings, and the replicas come after the jobs', async () => {
  const status = await runtime.status();
  const warning = {
    code: 'retrying',
    level: 'warn',
    label: 'Retrying',
    detail: 'it fails',
    advice: 'Fix it.',
  } as const;
  assert.match(formatStatus({ ...status, findings: [] }), /^healthy\n\njobs of .*\nreplica /s);
  assert.match(
    formatStatus({ ...status, findings: [warning] }),
    /^needs attention \(1 finding\)\n\nfindings:\n.*it fails/,
  );
  assert.match(
    formatStatus({ ...status, findings: [warning, { ...warning, level: 'bad' }] }),
    /^unhealthy \(2 findings/,
  );
});

t('the help has each command in a group, and init first', async () => {
  const [top, events] = [await typeCommand(['--help']), await typeCommand(['events', '--help'])];
  assert.match(top.stdout, /print help\n\nGet started:\n +init /);
  for (const { stdout } of [top, events]) assert.match(stdout, /\nMore:\n +help .*\n$/);
});

t('a command of events that is typed without that word points there', async () => {
  for (const line of ['runs', 'runs --help', 'runs list mail --json', 'dlq list mail']) {
    const { exitCode, stderr } = await type(line);
    assert.is(exitCode, 2);
    assert.match(stderr, `threadkeeper events ${line.split(' ')[0]}?`);
  }
});

t('right after init, doctor checks one replica and no port', async () => {
  const { path: cwd, remove } = makeTemporaryDirectory('starter');
  try {
    await typeCommand(['init'], { cwd });
    const { stdout } = await typeCommand(['doctor'], { cwd });
    assert.match(stdout, /the app in jobs\.mjs.*for 1 replica\n/s);
    assert.not.match(stdout, /^\w+ +port /m);
    assert.match(stdout, /^warn +config .*climate\.mjs \(Cannot find package 'threadkeeper'/m);
  } finally {
    remove();
  }
});

t('right after init, config print works, and names the definition that it leaves out', async () => {
  const { path: cwd, remove } = makeTemporaryDirectory('starter');
  try {
    await typeCommand(['init'], { cwd });
    const { exitCode, stdout, stderr } = await typeCommand(['config', 'print'], { cwd });
    assert.is(exitCode, 0, stderr);
    assert.is(JSON.parse(stdout).pipelines[0].name, 'sensor');
    assert.match(stderr, /^warning: .*climate\.mjs \(Cannot find package 'threadkeeper'/m);
  } finally {
    remove();
  }
});

const REASONS = {
  'runs retry mail --all': /\(1 done\).*A retry takes held runs/,
  'runs cancel mail --all --yes': /\(1 done\).*A cancel takes open runs/,
  'runs remove mail --prefix bob --yes': /mail has no runs whose key starts with "bob"/,
  'runs upgrade mail': /already have their labels/,
  'resume mail': /mail was not paused/,
  'grow mail --partitions 2': /mail already had 2 partitions/,
  'seek mail mail --to end': /mail was already there/,
  'release mail': /mail has no parked event/,
  'dlq redrive mail': /mail has no dead letters/,
  'dlq discard mail': /mail has no dead letters/,
  'delete-state mail --key bob': /mail had no key bob/,
};

for (const [line, reason] of Object.entries(REASONS)) {
  t(`events ${line} says why it changes nothing, except with --json`, async () => {
    const { exitCode, stderr } = await type(`events ${line}`);
    assert.is(exitCode, 0, stderr);
    assert.match(stderr, reason);
    assert.is((await type(`events ${line} --json`)).stderr, '');
  });
}

for (const pause of ['events pause mail', 'events runs pause mail', 'events drain mail']) {
  t(`only the second ${pause} says that nothing has changed`, async () => {
    assert.is((await type(pause)).stderr, '');
    assert.match((await type(pause)).stderr, /mail was already (paused|drained)/);
    assert.is((await type('events resume mail')).stderr, '');
  });
}

t.run();
