/**
 * A data directory that commit e78be3e left after `kill -9`. Its handler had copied four orders; `soon` and `far` were still delayed,
 * so the group's offsets have gaps. Today `soon` is due, and `far` moves to the index of waiting events.
 */

import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { type ArchivePlace, type Place, placeArchive } from '../support/archive-places.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { deliveriesIn } from '../support/topic-progress.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';

const t = suite('faults/version 3: upgrade');
let directory: TemporaryDirectory;
let handled: string[];
let placed: ArchivePlace;
let running: Runtime | null = null;

t.after.each(async () => {
  await running?.close();
  await placed?.close();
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
  const propagator = placed.propagator === 'log' ? { use: 'log', options: { partitions: 2 } } : placed.propagator;
  const pipelines = [
    { name: 'orders', topic: 'orders', propagator, handler: { use: copy } },
    { name: 'copies', topic: 'copies', propagator },
  ];
  const ensemble = { clientPort: 0, replicas: 1, dataDir: directory.path };
  running = await start({ config: { ensemble, pipelines }, log: () => undefined });
  return running;
}

async function continues(place: Place): Promise<void> {
  directory = makeTemporaryDirectory('upgrade');
  handled = [];
  unpackFixture('data-directory-version-3', directory.path);
  placed = await placeArchive(directory.path, place);
  const upgraded = await restart();
  await eventually(async () => (await deliveriesIn(upgraded, 'copies')).length === 5);
  await eventually(() => upgraded.pipelines.status().pipelines[0]?.stored === 1);

  const again = await restart();
  await again.publish('orders', [{ id: 'new', type: 'order', partitionkey: 'c' }]);
  await eventually(async () => (await deliveriesIn(again, 'copies')).length === 6);
  const copies = (await deliveriesIn(again, 'copies')).map(({ event }) => event.data);
  assert.equal(copies.sort(), ['behind-soon', 'first', 'new', 'second', 'soon', 'third']);
  assert.equal(handled, ['soon', 'new']);
  assert.is(again.pipelines.status().pipelines[0]?.stored, 1);
}

t('handled events stay handled, and delayed ones are kept', () => continues('log'));

t('on Kafka too', () => continues('kafka'));

t.run();
