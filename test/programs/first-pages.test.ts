/**
 * The files that the README and the first pages of the manual have their reader save. pages.test.ts runs their other programs, and
 * install/shop.test.ts those of getting-started.md, which need Zod.
 */

import { appendFileSync, existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { makePageProject, type Page, readPage } from '../support/page-files.ts';
import { whileRunning } from '../support/page-program.ts';
import { assertQuiet } from '../support/quiet.ts';
import { assert, suite } from '../support/suite.ts';
import { type CommandOptions, runThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/first pages');

function testPage(path: string, claim: string, test: (cwd: string, page: Page) => Promise<void>): void {
  t(`${path}: ${claim}`, async () => {
    const page = readPage(path);
    const project = makePageProject(page);
    try {
      await test(project.path, page);
    } finally {
      project.remove();
    }
  });
}

async function outputOf(options: CommandOptions, args: readonly string[] = []): Promise<string> {
  const { exitCode, stdout, stderr } = await runThreadkeeper(args, options);
  assert.is(exitCode, 0, stdout + stderr);
  assertQuiet(stderr);
  return stdout;
}

testPage(
  'README.md',
  'its table follows the events, answers the command, and continues after a kill',
  async (cwd, { text }) => {
    // It needs no other file.
    rmSync(join(cwd, '.threadkeeperrc.json'));
    // A live query may skip a result.
    const rows = /^\[ \{ page: '\/', views: \d+ \} \]$/m;
    const viewsIn = (line: string): number => Number(/\d+/.exec(line));
    let shown = 0;
    await whileRunning({ cwd, main: 'views.mjs' }, async (prints, program) => {
      shown = viewsIn(await prints(new RegExp(rows.source.replace('\\d+', '([2-9]|\\d\\d+)'), 'm')));
      const [, statement = ''] = /threadkeeper query '(.*)'/.exec(text) ?? [];
      assert.match((await typeCommand(['query', statement], { cwd })).stdout, /^ada +\d{4}-/m);
      await program.kill9();
    });
    await whileRunning({ cwd, main: 'views.mjs' }, async (prints) => {
      assert.ok(viewsIn(await prints(rows)) >= shown);
    });
  },
);

testPage('README.md', 'its stream prints what it shows, and continues after a kill', async (cwd) => {
  // It needs no other file.
  rmSync(join(cwd, '.threadkeeperrc.json'));
  // `states$` emits the latest count, so it may skip one.
  const countIn = (line: string): number => Number(line.slice('ada: '.length));
  let shown = 0;
  await whileRunning({ cwd, main: 'count.mjs' }, async (prints, program) => {
    shown = countIn(await prints(/^ada: ([4-9]|\d\d+)(?=\n)/m));
    await program.kill9();
  });
  await whileRunning({ cwd, main: 'count.mjs' }, async (prints) => {
    const first = countIn(await prints(/^ada: \d+(?=\n)/m));
    assert.ok(first >= shown, `it began at ${first}, after ${shown}`);
    await prints(new RegExp(`^ada: (?!${first}\\n)\\d+\\n`, 'm'));
  });
});

testPage('README.md', 'its pipeline prints what it shows, and continues after a kill', async (cwd) => {
  await whileRunning({ cwd, main: 'main.mjs' }, async (prints, program) => {
    await prints(/^ada paid 5$/m);
    await prints(/^total [1-9]\d+$/m);
    await program.kill9();
  });
  await whileRunning({ cwd, main: 'main.mjs' }, async (prints) => {
    assert.match(await prints(/^total \d+(?=\n)/m), /^total [1-9]\d+$/);
  });
});

testPage(
  'docs/apps.md',
  'its script, server, worker and web process count visits in one data directory',
  async (cwd) => {
    assert.is(await outputOf({ cwd, main: 'script.mjs' }), '1\n');
    await whileRunning({ cwd, main: 'server.mjs', env: { PORT: '0' } }, async (prints, server) => {
      assert.is(await (await fetch(await prints(/^http:.*(?=\n)/))).text(), 'visit 2');
      assert.is(await server.signal('SIGTERM'), 0, server.stderr);
    });
    await whileRunning({ cwd, main: 'worker.mjs' }, async (prints) => {
      await prints(/^the worker runs$/m);
      assert.is(await outputOf({ cwd, main: 'web.mjs' }), '1\n');
      assert.match((await typeCommand(['status'], { cwd })).stdout, /\bvisits\b/);
      assert.match((await typeCommand(['events', 'state', 'visits'], { cwd })).stdout, /^ada +2$/m);
    });
  },
);

testPage('docs/configuration.md', 'a variable and an import move the data, and a secret is not shown', async (cwd) => {
  for (const [folder, env] of [
    ['shop-data', {}],
    ['other-data', { THREADKEEPER_DATA_DIR: './other-data' }],
    ['production-data', { THREADKEEPER_CONFIG: 'production.json' }],
  ] as const) {
    assert.is(await outputOf({ cwd, env, main: 'main.mjs' }), '5 EUR\n');
    assert.ok(existsSync(join(cwd, folder)), folder);
  }
  assert.is((await typeCommand(['config', 'lint'], { cwd })).exitCode, 0);
  assert.match((await typeCommand(['config', 'print', '--origins'], { cwd })).stdout, /shop-data.*\.threadkeeperrc/);

  const env = { SHOP_HOST: 'shop.example', HOOK_TOKEN: 'hidden-token' };
  const printed = await outputOf({ cwd, env }, ['config', 'print', 'forward.json']);
  assert.match(printed, /\{HOOK_TOKEN\}/);
  assert.not.match(printed, /hidden-token/);
});

testPage('docs/configuration.md', 'its commands change a live setting in a new project', async (cwd, { text }) => {
  await whileRunning({ cwd, main: 'banner.mjs' }, async (prints) => {
    await prints(/^0 % off$/m);
    for (const [, command = ''] of text.matchAll(/^npx threadkeeper (.+)$/gm)) {
      await outputOf({ cwd }, command.replaceAll("'", '').split(' '));
    }
    await prints(/^30 % off$/m);
  });
});

testPage('docs/testing.md', 'its tests pass, and leave no data', async (cwd) => {
  // In one process: `node --test` would start one for each file.
  appendFileSync(join(cwd, 'shop.test.mjs'), "import './carts.test.mjs';\nimport './retries.test.mjs';\n");
  assert.match(await outputOf({ cwd, main: 'shop.test.mjs', nodeArgs: ['--test-reporter=tap'] }), /^# pass 3$/m);
  assert.not.ok(existsSync(join(cwd, 'data')));
});

t.run();
