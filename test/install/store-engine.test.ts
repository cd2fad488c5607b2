// timeout: 900s
/** The store's engine is native code. It must work with each package manager, without install scripts, and from CommonJS too. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { STORE_FILE } from '../../runtime/events/store/sqlite-engine.ts';
import { makeShop } from '../support/installed-shop.ts';
import { ADD_COMMANDS } from '../support/packages.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('install/store engine', { timeoutMs: 600_000 });

const PROGRAM = `
const { start } = require('threadkeeper');
const { defineHandler } = require('threadkeeper/plugin');

const handle = (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 });
const handler = defineHandler({ name: 'count', state: true, create: () => ({ handle }) });
const pipelines = [{ name: 'visits', topic: 'visits', propagator: 'log', handler }];
start({ config: { ensemble: { clientPort: 0, replicas: 1, dataDir: 'data' }, pipelines } }).then(async (runtime) => {
  console.log('visit', await runtime.request('visits', { type: 'visit', partitionkey: 'ada-lovelace' }));
  await runtime.stop();
});
`;

for (const [manager, [command, ...args]] of Object.entries(ADD_COMMANDS)) {
  t(`after ${manager} with --ignore-scripts, state is in the store on disk, and verify checks it`, async () => {
    const { project, pack, run, remove } = makeShop();
    try {
      await pack();
      writeFileSync(join(project, 'package.json'), '{ "private": true }');
      writeFileSync(join(project, 'count.cjs'), PROGRAM);
      await run(command, ...args, '--ignore-scripts', '../threadkeeper.tgz');
      for (const visit of [1, 2]) assert.match(await run(process.execPath, 'count.cjs'), `visit ${visit}\n`);
      const file = join(project, 'data/stores/visits', STORE_FILE);
      assert.ok(existsSync(file) && readFileSync(file, 'latin1').includes('ada-lovelace'));

      const verify = () => run(join(project, 'node_modules/.bin/threadkeeper'), 'verify', 'data');
      assert.match(await verify(), /no damage/);
      writeFileSync(file, readFileSync(file, 'latin1').replaceAll('ada-lovelace', 'bob-lovelace'), 'latin1');
      await assert.rejects(verify, /this store of keys is damaged: record \d+ fails its checksum/);
      assert.match(await run(process.execPath, 'count.cjs'), 'visit 3\n');
      assert.match(await verify(), /no damage/);
    } finally {
      await remove();
    }
  });
}

t.run();
