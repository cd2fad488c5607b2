/**
 * A data directory of commit e07e445, after `kill -9`, and after a clean stop that followed. Its pipeline `carts` has three partitions, and has left these keys:
 *
 *     ada, bob  a state, and a timer that is a dead letter, without a partition
 *     cy        a state and a timer
 *     di        an event that waits for its second attempt, and one behind it
 *     ed        a delayed event
 *     flo       a dead letter
 *     gil       a dead letter that was redriven through the topic, and not handled yet
 */

import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/define.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { type ArchivePlace, type Place, placeArchive } from '../support/archive-places.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';

const t = suite('faults/version 4 upgrade');
let directory: ReturnType<typeof makeTemporaryDirectory>;
let placed: ArchivePlace | undefined;
let runtime: Runtime | null = null;

t.before.each(() => {
  directory = makeTemporaryDirectory('version-4');
});

t.after.each(async () => {
  await runtime?.close();
  await placed?.close();
  directory.remove();
});

async function takesEffectOnce(fixture: string, place: Place = 'log'): Promise<void> {
  unpackFixture(fixture, directory.path);
  const use = defineHandler<undefined, readonly string[]>({
    name: 'carts',
    state: true,
    create: () => ({
      handle: ({ id }, { state = [], attempt }) => ({ state: [...state, attempt === 1 ? id : `${id} again`] }),
      onTimer: (_, { state = [] }) => ({ state: [...state, 'timer'] }),
    }),
  });
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(directory.path, 'data') };
  placed = await placeArchive(ensemble.dataDir, place);
  const opened = await start({
    log: () => {},
    config: { ensemble, propagator: placed.propagator, pipelines: [{ name: 'carts', topic: 'items', handler: use }] },
  });
  runtime = opened;
  const { pipelines } = opened;
  await pipelines.redrive({ pipeline: 'carts', filter: { key: 'bob' }, discards: true });
  assert.is((await pipelines.redrive({ pipeline: 'carts' })).redriven, 2);
  const wanted = {
    ada: ['arm-ada', 'timer'],
    bob: ['arm-bob'],
    cy: ['slow-cy', 'timer'],
    di: ['flaky-di again', 'note-di'],
    ed: ['note-ed'],
    flo: ['bad-flo~r1'],
    gil: ['bad-gil~r1'],
  };
  await eventually(() =>
    pipelines.status().pipelines.every(({ stored, timers, handled }) => stored + timers === 0 && handled >= 9),
  );
  for (const [key, state] of Object.entries(wanted)) assert.equal(await opened.stateOf('carts', key), state, key);
}

t('after kill -9, state, timers, waiting events and dead letters of version 4 all take effect, once', () =>
  takesEffectOnce('data-directory-version-4'),
);

t('they do after a clean stop too', () => takesEffectOnce('data-directory-version-4-stopped'));

t('and on Kafka', () => takesEffectOnce('data-directory-version-4', 'kafka'));

t.run();
