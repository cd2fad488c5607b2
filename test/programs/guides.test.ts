/** The files that the guides to threads, plugins and deploys have their reader save. pages.test.ts runs the other programs. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { testTopology } from 'threadkeeper/testing';
import { eventually } from '../support/eventually.ts';
import { makePageProject, type Page, readPage } from '../support/page-files.ts';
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
  ['docs/threads.md', '## Change the number of threads'],
  ['docs/threads.md', '## The file'],
  ['docs/threads.md', '**In the reference'],
  ['docs/live-tables.md', '**In the reference'],
  ['docs/own-thread.md', '**In the reference'],
  ['docs/operators.md', '## A handler after operators'],
  ['docs/plugin-options.md', '## Publish a plugin'],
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

/** The reference puts the plugins of several pages into one folder. Its own rc file replaces theirs. */
function readShop(): Page {
  const pages = ['generators', 'operators', 'plugin-options', 'reference/propagators', 'reference/plugins'];
  return { text: '', files: new Map(pages.flatMap((name) => [...readPage(`docs/${name}.md`).files])) };
}

t('docs/reference/plugins.md: its shop bills orders until Ctrl-C', async () => {
  await inProject(readShop(), async (cwd) => {
    const shop = new ThreadkeeperProcess([], { cwd, main: 'shop.mjs' });
    try {
      await printed(shop, /bob owes 5 GBP/);
    } finally {
      await shop.signal('SIGINT');
    }
  });
});

t('docs/reference/plugins.md and propagators.md: the tests of their plugins pass', async () => {
  await inProject(readShop(), async (cwd) => {
    copyFileSync(join(ROOT, 'examples/queue-propagator.mjs'), join(cwd, 'queue-propagator.mjs'));
    const { stdout } = await run(process.execPath, ['--test', '--test-reporter=tap'], { cwd });
    assert.match(stdout, /^# pass [1-9]/m);
    assert.match(stdout, /^# fail 0$/m);
  });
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

t('docs/deploying.md: the second server is a guest, and takes over when the first one stops', async () => {
  await inProject(readPage('docs/deploying.md'), async (cwd) => {
    const servers: ThreadkeeperProcess[] = [];
    const deploy = async (release: string) => {
      const server = new ThreadkeeperProcess([], { cwd, main: 'server.mjs', env: { PORT: '0', RELEASE: release } });
      servers.push(server);
      const [, port] = await printed(server, /port (\d+)\n/);
      return { server, greet: async () => await (await fetch(`http://127.0.0.1:${port}`)).text() };
    };
    try {
      const old = await deploy('v1');
      const next = await deploy('v2');
      assert.is(await next.greet(), 'hello from v1');
      assert.is(await old.server.signal('SIGINT'), 0);
      assert.is(await next.greet(), 'hello from v2');
      assert.is(await next.server.signal('SIGTERM'), 0);
    } finally {
      await Promise.all(servers.map((server) => server.kill9()));
    }
  });
});

t.run();
