/**
 * A data directory that commit e78be3e left after `kill -9`. Its handler had copied four orders; `soon` and `far` were still delayed,
 * so the group's offsets have gaps. Today `soon` is due, and `far` moves to the index of waiting events.
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inflateRawSync } from 'node:zlib';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { readVisible, visibleIn } from '../support/topic-progress.ts';

const FIXTURE = new URL('../../../test/fixtures/data-directory-version-3.json', import.meta.url);
/** By path, deflated and in base 64. */
const files: Readonly<Record<string, string>> = JSON.parse(readFileSync(FIXTURE, 'utf8'));

const t = suite('faults/version 3: upgrade');
const directory = makeTemporaryDirectory('upgrade');
const handled: string[] = [];
let running: Runtime | null = null;

t.after(async () => {
  await running?.close();
  directory.remove();
});

const copy = defineHandler({
  name: 'copy',
  create: () => ({
    handle({ id }) {
      handled.push(id);
      return { events: [{ topic: 'copies', event: { type: 'copy', data: id } }] };
    },
  }),
});

async function restart(): Promise<Runtime> {
  await running?.close();
  const propagator = { use: 'log', options: { partitions: 2 } };
  const pipelines = [
    { name: 'orders', topic: 'orders', propagator, handler: { use: copy } },
    { name: 'copies', topic: 'copies', propagator },
  ];
  const ensemble = { clientPort: 0, replicas: 1, dataDir: directory.path };
  running = await start({ config: { ensemble, pipelines }, log: () => undefined });
  return running;
}

t('handled events stay handled, and delayed ones are kept', async () => {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory.path, path)), { recursive: true });
    writeFileSync(join(directory.path, path), inflateRawSync(Buffer.from(content, 'base64')));
  }
  const upgraded = await restart();
  await eventually(async () => (await visibleIn(upgraded, 'copies')) === 5);
  await eventually(() => upgraded.pipelines.status().pipelines[0]?.stored === 1);

  const again = await restart();
  await again.publish('orders', [{ id: 'new', type: 'order', partitionkey: 'c' }]);
  await eventually(async () => (await visibleIn(again, 'copies')) === 6);
  const copies: unknown[] = [];
  await readVisible(again, 'copies', ({ event }) => copies.push(event.data));
  assert.equal(copies.sort(), ['behind-soon', 'first', 'new', 'second', 'soon', 'third']);
  assert.equal(handled, ['soon', 'new']);
  assert.is(again.pipelines.status().pipelines[0]?.stored, 1);
});

t.run();
