// timeout: 300s
/** examples/threadkeeper-plugin-redis-streams, copied into a project of its own, against a real `redis-server`. */

import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { makeShop } from '../support/installed-shop.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/redis streams');

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('threadkeeper/package.json')));
const NAME = 'threadkeeper-plugin-redis-streams';
const { project, run, remove } = makeShop(NAME);
t.after(remove);

t('it passes the checks of propagators, and loses no emitted event in an outage', async () => {
  cpSync(join(ROOT, 'examples', NAME), project, { recursive: true });
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(ROOT, join(project, 'node_modules/threadkeeper'));
  // The benchmarks have the same client.
  symlinkSync(join(ROOT, 'node_modules/ioredis'), join(project, 'node_modules/ioredis'));
  assert.match(await run('npm', 'test'), /pass 18\n/);
});

t.run();
