// timeout: 600s
/** examples/jobs as its README says: copied out of the checkout, installed, type-checked and tested. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeShop } from '../support/installed-shop.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('install/jobs');

const { project, run, install, remove } = makeShop('jobs');
t.before(install);
t.after(remove);

/** Compiles only if each part has exactly the expected type. */
const TYPES = `
import type { RuntimeOperations } from 'threadkeeper';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { z } from 'zod';
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const same = <A, B>(_: Same<A, B>) => {};
declare const app: RuntimeOperations;
const input = z.object({ n: z.number().default(1) });
const jobs = runsOf(app, defineJob({ name: 'a', input, run: ({ data }) => ({ n: data.n, at: new Date() }) }));
same<Parameters<typeof jobs.start>[0], { n?: number | undefined }>(true);
same<Awaited<ReturnType<typeof jobs.result>>, { n: number; at: string }>(true);
const runs = runsOf(app, defineWorkflow({ name: 'b', version: 1, input, async run({ data }, { race, sleep, waitFor }) {
  const { winner, value } = await race({ paid: () => waitFor('paid', { schema: input }), late: () => sleep('late', 1) });
  return winner === 'late' ? data.n : value.data.n;
} }));
same<Awaited<ReturnType<typeof runs.result>>, number>(true);
await runsOf(app, defineJob({ name: 'c', async run() {} })).start();
`;

t('it compiles in strict mode, and types flow from input to result', async () => {
  writeFileSync(join(project, 'types.ts'), TYPES);
  await run('npm', 'run', 'check');
});

t('its own tests pass', async () => {
  assert.match(await run('npm', 'test'), /pass 5\n/);
});

t.run();
