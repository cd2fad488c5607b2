/** The files that the guides to threads, plugins and deploys have their reader save. pages.test.ts runs the other programs. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { testTopology } from 'threadkeeper/testing';
import { eventually } from '../support/eventually.ts';
import { MORE_PROGRAMS, makePageProject, type Page, readPage } from '../support/page-files.ts';
import { whileRunning } from '../support/page-program.ts';
import { assertQuiet } from '../support/quiet.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
const t = suite('programs/guides');
const run = promisify(execFile);

async function inProject(page: Page, use: (cwd: string) => Promise<void>): Promise<void> {
  const project = makePageProject(page);
  try {
    await use(project.path);
  } finally {
    project.remove();
  }
}

/** Rejects as soon as the program ends without that output. */
async function printed(program: ThreadkeeperProcess, pattern: RegExp): Promise<RegExpExecArray> {
  let hasEnded = false;
  void program.ended.then(() => (hasEnded = true));
  await eventually(() => hasEnded || pattern.test(program.stdout));
  const match = pattern.exec(program.stdout);
  if (match === null) throw new Error(`it ended without printing ${pattern}:\n${program.stdout}${program.stderr}`);
  return match;
}

/** Each page, and the heading before which its reader runs `main.mjs`. */
const RUNS = [
  ['docs/threads.md', '## Streams on threads'],
  ['docs/threads.md', '## The file'],
  ['docs/threads.md', 'The thread imports `app.mjs` again'],
  ['docs/kept-tables.md', '## Read a table'],
  ['docs/handlers.md', '## What a handler returns'],
] as const;

for (const [path, until] of RUNS) {
  t(`${path}: before "${until}", main.mjs prints what the page shows`, async () => {
    const page = readPage(path, until);
    const shown = [...page.text.matchAll(/`node main\.mjs` prints:\n\n```text\n([^`]+)```/g)].at(-1)?.[1];
    await inProject(page, async (cwd) => {
      const { exitCode, stdout, stderr } = await runThreadkeeper([], { cwd, main: 'main.mjs' });
      assert.equal({ exitCode, stdout }, { exitCode: 0, stdout: shown }, stdout + stderr);
      assertQuiet(stderr);
    });
  });
}

/** The plugins of several pages, in one folder. The last rc file replaces the others. */
function readShop(): Page {
  const pages = ['docs/generators.md', 'docs/writing-plugins.md', MORE_PROGRAMS];
  return { text: '', files: new Map(pages.flatMap((path) => [...readPage(path).files])) };
}

t('a shop with the generator and the operator of the manual bills orders until Ctrl-C', async () => {
  await inProject(readShop(), async (cwd) => {
    const shop = new ThreadkeeperProcess([], { cwd, main: 'shop.mjs' });
    try {
      await printed(shop, /bob owes 5 GBP/);
    } finally {
      await shop.signal('SIGINT');
    }
  });
});

t('the test of that shop passes, and so does that of the propagator in docs/writing-plugins.md', async () => {
  await inProject(readShop(), async (cwd) => {
    copyFileSync(join(ROOT, 'examples/queue-propagator.mjs'), join(cwd, 'queue-propagator.mjs'));
    const { stdout } = await run(process.execPath, ['--test', '--test-reporter=tap'], { cwd });
    assert.match(stdout, /^# pass [1-9]/m);
    assert.match(stdout, /^# fail 0$/m);
  });
});

t('docs/tables.md: its commands print what the page shows', async () => {
  const page = readPage('docs/tables.md');
  const commands = [...page.text.matchAll(/^\$ npx threadkeeper (.+)\n([^$`]+)/gm)];
  assert.is(commands.length, 2);
  await inProject(page, (cwd) =>
    whileRunning({ cwd, main: 'main.mjs' }, async (prints) => {
      await prints(/^db 99\nweb 93\n{ cpu: 40 }$/m);
      for (const [, words, shown] of commands) {
        const { stdout, stderr } = await runThreadkeeper([], { cwd, shell: `exec "$@" ${words}` });
        assert.is(stdout, shown, stderr);
      }
    }),
  );
});

t('docs/generators.md: its orders continue after a restart', async () => {
  await inProject(readPage('docs/generators.md'), async (cwd) => {
    await whileRunning({ cwd, main: 'main.mjs' }, async (prints) => void (await prints(/^order \d+ from ada$/m)));
    await whileRunning({ cwd, main: 'main.mjs' }, async (prints) => {
      assert.ok(Number(await prints(/(?<=^order )\d+(?= from)/m)) > 2);
    });
  });
});

t('docs/writing-plugins.md: its dashboard serves what the page shows', async () => {
  const page = readPage('docs/writing-plugins.md');
  const shown = /shows:\n\n```text\n(.+)/.exec(page.text)?.[1];
  const files = new Map([...page.files].map(([name, code]) => [name, code.replace('"port": 3000', '"port": 0')]));
  await inProject({ ...page, files }, (cwd) =>
    whileRunning({ cwd, main: 'main.mjs' }, async (prints) => {
      const url = await prints(/http:\S+(?=\n)/);
      await eventually(async () => (await (await fetch(url)).text()) === shown);
    }),
  );
});

t('docs/generators.md: its inbox outlasts an error of the queue, and acknowledges what is stored', async () => {
  const responses = ['bad gateway', '[{"id":"m1","body":5}]'];
  let acknowledged = '';
  const queue = createServer(async (request, response) => {
    if (request.method === 'POST') {
      acknowledged = await text(request);
      response.end();
    } else if (responses.length > 0) response.end(responses.shift());
  });
  await once(queue.listen(0, '127.0.0.1'), 'listening');
  const options = { url: `http://127.0.0.1:${(queue.address() as AddressInfo).port}` };
  await inProject(readPage('docs/generators.md'), async (cwd) => {
    const generator = { use: join(cwd, 'inbox.mjs'), options };
    const topology = await testTopology({ pipelines: [{ name: 'p', topic: 't', propagator: 'log', generator }] });
    const status = () => topology.status().pipelines[0];
    try {
      await eventually(() => status()?.generator === 'failing');
      await topology.advance(1000);
      await eventually(() => acknowledged === '["m1"]');
      assert.is(status()?.generated, 1);
    } finally {
      await topology.close();
    }
  }).finally(() => queue.close().closeAllConnections());
});

async function isRefused(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  return await once(socket, 'connect')
    .then(() => false)
    .catch(() => true)
    .finally(() => socket.destroy());
}

t('docs/deploying.md: the second server is a guest, and takes over when the first one stops', async () => {
  await inProject(readPage('docs/deploying.md'), async (cwd) => {
    const servers: ThreadkeeperProcess[] = [];
    const deploy = async (release: string) => {
      const server = new ThreadkeeperProcess([], { cwd, main: 'server.mjs', env: { PORT: '0', RELEASE: release } });
      servers.push(server);
      const [, port] = await printed(server, /port (\d+)\n/);
      return { server, port: Number(port), greet: async () => await (await fetch(`http://127.0.0.1:${port}`)).text() };
    };
    try {
      const old = await deploy('v1');
      const next = await deploy('v2');
      assert.is(await next.greet(), 'hello from v1');
      // A proxy has connected just before the signal. Connections are accepted in order, so the greeting proves that it is.
      const early = connect(old.port, '127.0.0.1');
      await once(early, 'connect');
      const response = text(early).catch(String);
      await old.greet();
      const exit = old.server.signal('SIGINT');
      await eventually(() => isRefused(old.port));
      early.write('GET / HTTP/1.0\r\n\r\n');
      assert.match(await response, 'hello from v1');
      assert.is(await exit, 0);
      assert.is(await next.greet(), 'hello from v2');
      assert.is(await next.server.signal('SIGTERM'), 0);
    } finally {
      await Promise.all(servers.map((server) => server.kill9()));
    }
  });
});

t.run();
