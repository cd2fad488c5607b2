import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { moduleUrl } from '../../../../runtime/kit/own-files.ts';
import { findFreePorts } from '../../../support/free-ports.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('cli/main');

const MAIN = fileURLToPath(moduleUrl('../../../../runtime/app/cli/main.ts', import.meta.url));

async function run(args: readonly string[], input = '') {
  const child = spawn(process.execPath, [MAIN, ...args], { stdio: 'pipe' });
  const closed = once(child, 'close');
  child.stdin.end(input);
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
    stdout += chunk;
  });
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
    stderr += chunk;
  });
  const [exitCode] = await closed;
  return { exitCode: exitCode as unknown, stdout, stderr };
}

t('--version prints the version, --help the commands, both with exit code 0', async () => {
  const version = await run(['--version']);
  assert.is(version.exitCode, 0);
  assert.match(version.stdout, /^\d+\.\d+\.\d+/);
  const help = await run(['--help']);
  assert.is(help.exitCode, 0);
  for (const command of ['start', 'cli', 'config']) assert.match(help.stdout, new RegExp(`^ +${command} `, 'm'));
  const cli = await run(['cli', '-help']);
  assert.is(cli.exitCode, 0);
  assert.match(cli.stdout, 'getAllChildrenNumber path');
});

t('usage errors have exit code 2 and name the mistake', async () => {
  const unknown = await run(['strat']);
  assert.is(unknown.exitCode, 2);
  assert.match(unknown.stderr, 'strat');
  const option = await run(['start', '--replicas', '0']);
  assert.is(option.exitCode, 2);
  assert.match(option.stderr, 'from 1 to 15');
  const replica = await run(['debug', 'kill', 'laeder']);
  assert.is(replica.exitCode, 2);
  assert.match(replica.stderr, "'laeder' is invalid");
  const server = await run(['cli', '-server', 'localhost:99999', 'ls', '/']);
  assert.is(server.exitCode, 2);
  assert.match(server.stderr, 'localhost:99999');
  assert.is((await run(['cli', '-sever', 'a', 'ls', '/'])).exitCode, 2);
});

t('unreachable servers are named, with exit code 3', async () => {
  const [first, second] = await findFreePorts(2);
  const { exitCode, stdout, stderr } = await run([
    'cli',
    '-server',
    `127.0.0.1:${first},127.0.0.1:${second}`,
    'ls',
    '/',
  ]);
  assert.is(exitCode, 3);
  assert.is(stdout, '');
  assert.match(stderr, `cannot connect to 127.0.0.1:${first},127.0.0.1:${second}`);
  assert.match(stderr, `127.0.0.1:${second}: connect ECONNREFUSED`);
});

t('commands that need no server work without one', async () => {
  const unknown = await run(['cli', 'frobnicate']);
  assert.is(unknown.exitCode, 127);
  assert.match(unknown.stderr, 'Command not found: Command not found frobnicate');
  const usage = await run(['cli', 'create']);
  assert.is(usage.exitCode, 1);
  assert.is(usage.stderr, 'create [-s] [-e] [-c] [-t ttl] path [data] [acl]\n');
  assert.is((await run(['cli', 'version'])).exitCode, 0);
});

t('lines from stdin are commands, and the exit code is that of the last one', async () => {
  const { exitCode, stdout } = await run(['cli'], 'version\nhistory\n\nfrobnicate\n');
  assert.is(exitCode, 127);
  assert.match(stdout, '0 - version\n1 - history\n');
  assert.is((await run(['cli'], 'frobnicate\nversion\nquit\nfrobnicate\n')).exitCode, 0);
});

t.run();
