// timeout: 600s
/** examples/order-workflow as its README says: copied out of the checkout, installed, type-checked, tested and run. */

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeShop } from '../support/installed-shop.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('install/order-workflow');

const { project, run, install, remove } = makeShop('order-workflow');
t.before(install);
t.after(remove);

/** Compiles only if each part has exactly the expected type. */
const TYPES = `
import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { orders } from './topics.ts';
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const same = <A, B>(_: Same<A, B>) => {};
type Run = Parameters<typeof defineWorkflow<typeof orders>>[0]['run'];
same<{ tracking: number } extends Awaited<ReturnType<Run>> ? true : false, false>(true);
defineWorkflow({ name: 'typed', topic: orders, startOn: 'placed', async run({ data }, { step, waitFor }) {
  same<typeof data.cents, number>(true);
  const made = await step('a', async () => ({ at: new Date(), ids: [1] }), {
    undo: (result) => same<typeof result, { at: string; ids: number[] } | undefined>(true),
  });
  same<typeof made, { at: string; ids: number[] }>(true);
  const { data: approval } = await waitFor('approved', { schema: z.object({ by: z.string() }) });
  same<typeof approval, { by: string }>(true);
  const late = await waitFor('approved', { timeoutMs: 1 });
  same<undefined extends typeof late ? true : false, true>(true);
  return { tracking: made.at };
} });
`;

t('it compiles in strict mode without casts, and input, steps and result have their types', async () => {
  for (const name of readdirSync(project).filter((one) => one.endsWith('.ts'))) {
    const code = readFileSync(join(project, name), 'utf8').replace(/\/\*.*?\*\/|\/\/ .*$|`.*`/gm, '');
    assert.not.match(code, /\bas \w|\bany\b|\w![.;,)]/, name);
  }
  writeFileSync(join(project, 'types.ts'), TYPES);
  await run('npm', 'run', 'check');
  rmSync(join(project, 'types.ts'));
});

t('its own tests pass', async () => {
  assert.match(await run('npm', 'test'), /pass 6\n/);
});

t('an order continues in the next process, and charges once', async () => {
  const start = (...args: string[]) => run('npm', 'start', '--silent', '--', ...args);
  const output = (await start('place', 'o1')) + (await start('approve', 'o1'));
  assert.equal(output.match(/^(reserved|charged|shipped)/gm), ['reserved', 'charged', 'shipped']);
  assert.match(output, /o1: not finished yet\n.*o1 is on its way as parcel-o1\n/s);
});

t.run();
