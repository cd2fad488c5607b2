// timeout: 900s
/** Open windows, state and offsets of release 0.1.0 continue, and can be reprocessed. */

import { pathToFileURL } from 'node:url';
import { propertiesOf } from '../../core/kit/properties.ts';
import { builtRelease, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('release/streams', { timeoutMs: 400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.0']) };
const MINUTE = { tumbling: { sizeMs: 60_000 } };
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

function newFolder(): string {
  const { path, remove } = makeTemporaryDirectory('release-streams');
  cleanUps.push(remove);
  return path;
}

async function started(age: keyof typeof ROOTS, cwd: string) {
  const load = (entry: string) => import(pathToFileURL(entryFile(ROOTS[age], entry)).href);
  const { start }: typeof import('threadkeeper') = await load('.');
  const { defineHandler }: typeof import('threadkeeper/plugin') = await load('./plugin');
  const list = defineHandler({
    name: 'list',
    state: true,
    create: () => ({ handle: ({ data }, { state = '' }) => ({ state: `${state}${propertiesOf(data).count}` }) }),
  });
  const pipelines = [
    { name: 'minutes', topic: 'readings', operators: [{ use: 'window', options: MINUTE }], to: 'counts' },
    { name: 'list', topic: 'counts', handler: { use: list, threads: 0 } },
  ];
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines };
  const runtime = await start({ config, cwd, env: {}, log() {} });
  cleanUps.push(() => runtime.close());
  const countsAfter = async (...minutes: readonly number[]): Promise<unknown> => {
    for (const minute of minutes)
      await runtime.publish('readings', { type: 'reading', partitionkey: 'a', time: `2020-05-01T10:0${minute}:30Z` });
    for (const { name } of pipelines) await runtime.catchUp(name);
    return await runtime.stateOf('list', 'a');
  };
  return { runtime, countsAfter };
}

t('its open window continues, and a reprocess reads its topics again', async () => {
  const cwd = newFolder();
  const first = await started('old', cwd);
  assert.is(await first.countsAfter(0, 0, 0, 1), '3');
  await first.runtime.stop();

  const upgraded = await started('new', cwd);
  assert.is(await upgraded.countsAfter(1, 2), '32');
  await upgraded.runtime.reprocess('list', { from: 'end' });
  await upgraded.runtime.reprocess('minutes', { from: { offset: 2 }, downstream: false });
  assert.is(await upgraded.countsAfter(), '12');
});

t.run();
