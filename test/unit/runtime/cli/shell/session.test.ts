import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { runShellSession } from '../../../../../runtime/cli/shell/session.ts';
import { eventually } from '../../../../support/eventually.ts';
import { ScriptedServers } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('cli/shell/session');

const UP = '\u001b[A';
const directory = makeTemporaryDirectory('shell');
const HISTORY = join(directory.path, 'history');
t.after(directory.remove);

/** A shell that the test types into. Its server accepts the session and never answers again. */
function start(isInteractive = true) {
  const input = new PassThrough();
  const output = new PassThrough();
  const servers = new ScriptedServers();
  let screen = '';
  let stdout = '';
  let stderr = '';
  output.setEncoding('utf8').on('data', (text: string) => {
    screen += text;
  });
  const ended = runShellSession(
    {
      server: 'localhost:2181',
      timeoutMs: 30_000,
      waitsForConnection: false,
      printsSessionEvents: false,
      json: false,
      clientOptions: { openTransport: servers.openTransport },
    },
    { out: (text) => (stdout += `${text}\n`), err: (text) => (stderr += `${text}\n`) },
    { input, output, isInteractive, env: { THREADKEEPER_CLI_HISTORY: HISTORY } },
  );
  return {
    press: (keys: string | Buffer) => input.write(keys),
    prompts: (count: number) => eventually(() => screen.split(`${count}] `).length > 1),
    end: async () => {
      input.end();
      return await ended;
    },
    ended,
    get screen() {
      return screen;
    },
    get stdout() {
      return stdout;
    },
    get stderr() {
      return stderr;
    },
  };
}

t('the arrow keys recall commands of earlier sessions', async () => {
  const first = start();
  await first.prompts(0);
  first.press('version\r');
  await first.prompts(1);
  first.press('printwatches\r');
  await first.prompts(2);
  await first.end();
  assert.is(readFileSync(HISTORY, 'utf8'), 'version\nprintwatches\n');

  const second = start();
  await second.prompts(0);
  second.press(`${UP}${UP}\r`);
  await second.prompts(1);
  await second.end();
  assert.match(second.stdout, 'Threadkeeper CLI version');
});

t('commands with secrets are not kept in the history', async () => {
  const shell = start();
  await shell.prompts(0);
  shell.press(' addauth digest anna:geheim -h\r');
  await shell.prompts(1);
  shell.press('addauth digest anna:geheim -h\r');
  await shell.prompts(2);
  shell.press('"addauth" digest anna:geheim -h\r');
  await shell.prompts(3);
  await shell.end();
  assert.not.match(readFileSync(HISTORY, 'utf8'), /geheim/);
});

t('Tab completes a command', async () => {
  const shell = start();
  await shell.prompts(0);
  shell.press('vers\t');
  await eventually(() => /version $/.test(shell.screen.replaceAll('\u001b', '')));
  shell.press('\r');
  await shell.prompts(1);
  await shell.end();
  assert.match(shell.stdout, 'Threadkeeper CLI version');
});

t('input from a pipe gets no prompt and is not kept in the history', async () => {
  const before = readFileSync(HISTORY, 'utf8');
  const shell = start(false);
  shell.press('printwatches\nhistory\nquit\nversion\n');
  assert.is(await shell.ended, 0);
  assert.equal([shell.screen, shell.stdout], ['', 'printwatches is on\n0 - printwatches\n1 - history\n']);
  assert.is(readFileSync(HISTORY, 'utf8'), before);
});

t(
  'a file of commands may be UTF-8 or UTF-16, with any line ends; another encoding is refused with its line',
  async () => {
    for (const commands of ['\ufeffversion\r\n', Buffer.from('\ufeffversion\r\n', 'utf16le')]) {
      const shell = start(false);
      shell.press(commands);
      assert.is(await shell.end(), 0);
      assert.match(shell.stdout, 'Threadkeeper CLI version');
    }
    const mac = start(false);
    mac.press('printwatches\rhistory\r');
    assert.is(await mac.end(), 0);
    assert.is(mac.stdout, 'printwatches is on\n0 - printwatches\n1 - history\n');
    const latin = start(false);
    latin.press(Buffer.from('version\ncreate /a München\n', 'latin1'));
    assert.is(await latin.end(), 2);
    assert.match(latin.stderr, 'line 2 is not valid UTF-8');
    const unmarked = start(false);
    unmarked.press(Buffer.from('version\n', 'utf16le'));
    assert.is(await unmarked.end(), 2);
    assert.match(unmarked.stderr, 'line 1 has zeros, as UTF-16 without a byte order mark does');
  },
);

t.run();
