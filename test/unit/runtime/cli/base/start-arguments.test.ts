import { Command } from 'commander';
import { readStartArguments, type StartOptions } from '../../../../../runtime/cli/base/start-arguments.ts';
import { declareStart } from '../../../../../runtime/cli/base/start-options.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('cli/start-arguments');

/** null: commander prints help or a mistake. */
async function asCommanderReads(args: readonly string[]): Promise<StartOptions | null> {
  let read: StartOptions | null = null;
  const program = new Command()
    .exitOverride()
    .configureOutput({ writeOut: () => undefined, writeErr: () => undefined });
  declareStart(program, async (options) => {
    read = options;
  });
  for (const command of program.commands) command.exitOverride().copyInheritedSettings(program);
  try {
    await program.parseAsync(['node', 'threadkeeper', 'start', ...args]);
  } catch {
    return null;
  }
  return read;
}

const PLAIN = [
  '',
  'zoo.cfg',
  'one.cfg two.cfg',
  '--replicas 5 --client-port 0 --data-dir /somewhere --admin-port 8080 --kafka-port 9092',
  '--in-memory --no-pipelines rc.json',
  'rc.json --replicas 15',
  '--replicas 1 --replicas 3',
  '--client-port 65535',
  'rc.json --watch',
  '--connect zk1:2181,zk2:2181/app rc.json',
];

for (const line of PLAIN) {
  t(`simple arguments are read as by commander: ${line === '' ? 'none' : line}`, async () => {
    const args = line.split(' ').filter((word) => word !== '');
    const expected = await asCommanderReads(args);
    assert.ok(expected);
    assert.equal(readStartArguments(args), expected);
  });
}

const WRONG = ['--replicas', '--replicas 0', '--replicas 16', '--client-port 65536', '--admin-port x', '--replica 3'];

for (const line of [...WRONG, '--client-port -1', '--data-dir', '--help', '-h', '--in-memory=yes', '--pipelines']) {
  t(`wrong arguments and --help are left to commander: ${line}`, async () => {
    const args = line.split(' ');
    assert.is(await asCommanderReads(args), null);
    assert.is(readStartArguments(args), null);
  });
}

t('correct but unusual arguments are left to commander', () => {
  for (const line of ['--replicas=3', '--data-dir=x', '-- zoo.cfg'])
    assert.is(readStartArguments(line.split(' ')), null);
});

t.run();
