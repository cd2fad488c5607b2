/** `threadkeeper start` and an app at a terminal (Python makes one) that is closed, and behind a pipe whose reader ends. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/closed terminal');
const directory = makeTemporaryDirectory('closed-terminal');

const MAIN = fileURLToPath(new URL('../../runtime/app/cli/main.js', import.meta.url));
const START = [process.execPath, MAIN, 'start', '--in-memory', '--client-port', '0', '--no-pipelines'];

/** Starts the command in a terminal, waits for `ready`, closes the terminal, and prints how the command ended. */
const CLOSES_TERMINAL = `
import os, pty, sys
child, terminal = pty.fork()
if child == 0:
    os.execv(sys.argv[1], sys.argv[1:])
seen = b''
while b'ready' not in seen:
    seen += os.read(terminal, 1024)
os.close(terminal)
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
`;

async function closeTerminalOf(command: readonly string[]): Promise<string> {
  const python = spawn('python3', ['-c', CLOSES_TERMINAL, ...command], { stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  python.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  await once(python, 'close');
  return output.trim();
}

/** An app whose handler's `close` leaves a file, which shows a graceful stop. */
function appWith(closed: string, code: string): readonly string[] {
  const file = `${closed}.mjs`;
  writeFileSync(
    file,
    `import { writeFileSync } from 'node:fs';
import { defineApp } from '${import.meta.resolve('threadkeeper')}';
import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
const close = () => (console.log('nobody reads this'), writeFileSync(${JSON.stringify(closed)}, ''));
const jobs = defineHandler({ name: 'jobs', create: () => ({ handle: () => ({ reply: 'SIGKILL' }), close }) });
const app = defineApp({ handlers: [jobs], log() {}, config: { ensemble: { inMemory: true } } });
await app.start();
setInterval(() => {}, 1000);
${code}`,
  );
  return [process.execPath, file];
}

t.after(() => directory.remove());

t('closing the terminal drains, and the process ends with 0', async () => {
  assert.is(await closeTerminalOf(START), '0');
});

t('closing the terminal stops an app, and then ends the process by SIGHUP', async () => {
  const closed = join(directory.path, 'alone');
  assert.equal([await closeTerminalOf(appWith(closed, "console.log('ready');")), existsSync(closed)], ['-1', true]);
});

t('an app continues if the host listens to SIGHUP', async () => {
  const closed = join(directory.path, 'host');
  const host = `process.on('SIGHUP', async () => process.kill(process.pid, await app.request('jobs', { type: 'job' })));
console.log('ready');`;
  assert.equal([await closeTerminalOf(appWith(closed, host)), existsSync(closed)], ['-9', false]);
});

t('an app without a terminal, as under nohup, leaves SIGHUP alone', async () => {
  const [node = '', ...args] = appWith(
    join(directory.path, 'nohup'),
    "process.exit(40 + process.listenerCount('SIGHUP'));",
  );
  assert.equal(await once(spawn(node, args, { stdio: 'ignore' }), 'exit'), [40, null]);
});

t('a reader of its output that ends takes nothing with it', async () => {
  const child = spawn(START[0] ?? '', START.slice(1), { stdio: ['ignore', 'pipe', 'pipe'] });
  await once(child.stdout, 'data');
  child.stdout.destroy();
  child.stderr.destroy();
  // What it says from now on meets a broken pipe.
  child.kill('SIGHUP');
  child.kill('SIGTERM');
  assert.equal(await once(child, 'exit'), [0, null]);
});

t.run();
