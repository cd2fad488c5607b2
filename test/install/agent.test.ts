// timeout: 1800s
/** examples/agent as its README says: copied out of the checkout, installed, type-checked and tested. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { executablePath } from '../page/looking.ts';
import { makeShop } from '../support/installed-shop.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('install/agent', { timeoutMs: 900_000 });

const { project, run, install, remove } = makeShop('agent');
t.before(install);
t.after(remove);

t('it compiles in strict mode without casts', async () => {
  for (const name of readdirSync(project).filter((one) => one.endsWith('.ts'))) {
    const code = readFileSync(join(project, name), 'utf8').replace(/\/\*.*?\*\/|\/\/ .*$|^import .*|'.*?'/gm, '');
    assert.not.match(code, /\bas \w|\bany\b|\w![.;,)]/, name);
  }
  await run('npm', 'run', 'check');
});

t('its own tests pass', async () => {
  assert.match(await run('npm', 'test'), /pass 6\n/);
});

t('in a browser, the screen ends with the stored answer after a reload, a stop, a deploy and a retry', async () => {
  if (executablePath === undefined)
    return console.log('install/agent: skipped the browser, there is no Chromium (apt-get install chromium)');
  assert.match(await run('env', `CHROMIUM=${executablePath}`, 'npm', 'run', 'test:browser'), /pass 5\n/);
});

for (const seed of seedsToPlay(1)) {
  t(`200 turns outlast deploys, a rename, kills, a lost disk, a 429 and an erase (seed ${seed})`, async () => {
    assert.match(await run('env', `SEED=${seed}`, 'npm', 'run', 'test:faults'), /pass 1\n/);
  });
}

t.run();
