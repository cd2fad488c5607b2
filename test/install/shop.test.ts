// timeout: 600s
/**
 * examples/shop as its README says: copied out of the checkout, installed, type-checked, tested, run, and killed. The TypeScript of the
 * guide uses the same installation.
 */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { propertiesOf } from '../../core/kit/properties.ts';
import { connect } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { end, makeShop } from '../support/installed-shop.ts';
import { readPage } from '../support/page-files.ts';
import { whileRunning } from '../support/page-program.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('install/shop');

const { project, run, install, open: openShop, remove } = makeShop();
t.before(install);
t.after(remove);

/** Reads server-sent events until one is this state. */
async function untilState(events: Response, state: unknown): Promise<void> {
  let seen = '';
  for await (const text of events.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    seen += text;
    if (seen.includes(`data: ${JSON.stringify(state)}\n`)) return;
  }
  throw new Error(`the events ended after ${seen}`);
}

t('it compiles in strict mode, and has no casts', async () => {
  await run('npm', 'run', 'check');
  for (const name of readdirSync(project).filter((one) => one.endsWith('.ts'))) {
    const code = readFileSync(join(project, name), 'utf8').replace(/\/\*.*?\*\/|\/\/ .*$/gm, '');
    assert.not.match(code, /\bas \w|\bany\b|\w![.;,)]/, name);
  }
});

t('its own tests pass', async () => {
  assert.match(await run('npm', 'test'), /pass 3\n/);
});

t('it takes orders and payments, follows its flag, and cancels an unpaid order after a kill', async () => {
  const first = await openShop(3_600_000);
  const browser = await fetch(`${first.url}/customers/ada`);
  assert.equal(await first.receipt('ada/orders/tea?cents=500'), { order: 'tea', status: 'open', cents: 500 });
  assert.equal(await first.receipt('ada/orders/tea/payment'), { order: 'tea', status: 'paid', cents: 500 });
  await untilState(browser, { open: [], paidCents: 500 });
  assert.is((await first.post('ada/orders/tea/payment')).status, 404);
  assert.is((await first.post('ada/orders/tea?cents=some')).status, 400);

  const client = connect(first.flags);
  await client.setData('/flags/discount', '20').finally(() => client.close());
  let order = 0;
  await eventually(async () => propertiesOf(await first.receipt(`bob/orders/${++order}?cents=1000`)).cents === 800);
  assert.is(await end(first.child, 'SIGTERM'), 0, first.output());

  const second = await openShop(2000);
  assert.equal(await second.receipt('ada/orders/cups?cents=1000'), { order: 'cups', status: 'open', cents: 800 });
  await end(second.child, 'SIGKILL');

  const third = await openShop(2000);
  await untilState(await fetch(`${third.url}/customers/ada`), { open: [], paidCents: 500 });
  await eventually(() => (second.output() + third.output()).includes('Order cups was not paid in time'));
});

t(
  'the files of getting-started.md and schemas.md compile; the test passes, and the programs print their results',
  async () => {
    const cwd = join(project, 'guide');
    mkdirSync(cwd);
    const save = (page: string) => {
      for (const [name, content] of readPage(page).files) writeFileSync(join(cwd, name), content);
    };
    save('docs/getting-started.md');
    assert.match((await runThreadkeeper([], { cwd, main: 'carts.test.ts' })).stdout, /pass 1\n/);

    const produce = (data: string) => runThreadkeeper(['events', 'produce', 'items', '--key', 'bob', data], { cwd });
    await whileRunning({ cwd, main: 'main.ts' }, async (prints) => {
      await prints(/^ada left tea$/m);
      await prints(/^mailing ada$/m);
      await produce('{"name":"cake"}');
      await prints(/^items: 2$/m);
      await prints(/^bob left cake$/m);
      const { stdout } = await runThreadkeeper(['query', 'select key, names from "carts/left"'], { cwd });
      assert.match(stdout, /^ada +\["tea"\]$/m);
    });
    save('docs/schemas.md');
    save('docs/schedules.md');
    assert.is((await runThreadkeeper([], { cwd, main: 'thumbnail.ts' })).exitCode, 0);
    await run('npx', 'tsc', '--project', 'guide', '--skipLibCheck');
  },
);

t.run();
