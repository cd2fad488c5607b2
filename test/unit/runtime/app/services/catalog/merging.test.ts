/** Which other processes keep a pipeline from beginning to merge its partitions, and an upgrade from starting. */

import { spawnSync } from 'node:child_process';
import { CATALOG_PATH, type CatalogEntry } from '../../../../../../core/events/plan/catalog.ts';
import { joinRefusals } from '../../../../../../runtime/app/services/catalog/merging.ts';
import { ownFacts, PROCESSES_PATH } from '../../../../../../runtime/app/services/health/process-facts.ts';
import { refuseOlderWorkers } from '../../../../../../runtime/app/services/upgrade/older-processes.ts';
import { EventZnodes } from '../../../../../../runtime/events/shared/event-znodes.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { withChildren } from '../../../../../../runtime/testing/map-tree.ts';
import { MapZnodes } from '../../../../../../runtime/testing/map-znodes.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/catalog/merging');

const before: CatalogEntry = { storedName: 'p', name: 'p', formerNames: [], topic: 'in', place: null, earlier: [] };
const after = { ...before, topic: 'p.merged' };
const join = { change: { before, after, wanted: null }, propagator: 'kafka', from: 2 };
const WORKER = `${PROCESSES_PATH}/other`;
const ELSEWHERE = { pidSpace: 'another machine' };
const bytesOf = (value: object) => Buffer.from(JSON.stringify(value));

/** Another worker runs the pipeline. Its session ends once we have waited for `endsAfterMs`. */
async function beside(facts: object, endsAfterMs = Number.POSITIVE_INFINITY) {
  const znodes = new EventZnodes(withChildren(new MapZnodes()), SYSTEM_SEAMS, new AbortController().signal);
  await znodes.ensure(WORKER, bytesOf({ ...ownFacts('other'), pipelines: ['p'], readableFormat: 19, ...facts }));
  const host = {
    znodes,
    own: [],
    waitedMs: 0,
    async scan() {},
    async wait(ms: number) {
      host.waitedMs += ms;
      if (host.waitedMs >= endsAfterMs) await znodes.removeTree(WORKER);
    },
  };
  return host;
}

t('a worker that was killed on this machine refuses nothing', async () => {
  const host = await beside({ pid: spawnSync('true').pid });
  assert.equal([await joinRefusals(join, host), host.waitedMs], [[], 0]);
});

t('nor does one that was killed elsewhere, or in a container that has our pid now', async () => {
  for (const facts of [ELSEWHERE, { pid: process.pid }]) {
    assert.equal(await joinRefusals(join, await beside(facts, 12_000)), []);
    const { znodes, wait } = await beside(facts, 12_000);
    await refuseOlderWorkers(znodes, wait);
  }
});

t('one that lives does: at once on this machine, and otherwise when it has outlived a session', async () => {
  const [here, there] = [await beside({ pid: process.ppid }), await beside(ELSEWHERE)];
  for (const host of [here, there]) {
    assert.match((await joinRefusals(join, host))[0]?.found ?? '', /other workers still run them separately/);
    await assert.rejects(refuseOlderWorkers(host.znodes, host.wait), /an earlier release still runs: process other/);
  }
  assert.is(here.waitedMs, 0);
});

t('unless it has started together with us, and has recorded the same change', async () => {
  const host = await beside({ pid: process.ppid });
  await host.znodes.ensure(CATALOG_PATH, bytesOf({}));
  await host.znodes.ensure(`${CATALOG_PATH}/p`, bytesOf(after));
  assert.equal(await joinRefusals(join, host), []);
});

t.run();
