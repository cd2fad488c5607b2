/**
 * A data directory of commit 7561a5d with its store of keys, after `kill -9`. Its pipeline has a timeline, and has left these keys:
 *
 *     ada  a state and a timer
 *     bob  the reply to a request with `onDuplicate`, and a cancelled event
 *     cy   an event that waits for its second attempt, and one behind it
 *     di   a delayed event
 *     ed   a state that only the topic has
 */

import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/define.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { type ArchivePlace, type Place, placeArchive } from '../support/archive-places.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';

const t = suite('faults/version 6 upgrade');
const WRITTEN_MS = 1798451917595;
const { now } = Date;
const { error: printError } = console;
let directory: TemporaryDirectory;
let placed: ArchivePlace | undefined;
let runtime: Runtime | undefined;

t.after.each(async () => {
  await runtime?.close();
  await placed?.close();
  [Date.now, console.error] = [now, printError];
  directory.remove();
});

/** @returns the log */
async function takesEffectOnce(place: Place): Promise<string> {
  directory = makeTemporaryDirectory('version-6');
  unpackFixture('data-directory-version-6', directory.path);
  const lines: string[] = [];
  console.error = (line: string) => lines.push(line);
  // A minute later, before replies and the timeline expire.
  const shiftMs = WRITTEN_MS + 60_000 - now();
  Date.now = () => now() + shiftMs;
  const add = (id: string, state: readonly string[] = []) => ({
    state: [...state, id],
    entries: { [id]: true },
    labels: { last: id },
  });
  const handler = defineHandler<undefined, readonly string[]>({
    name: 'carts',
    entries: true,
    labels: true,
    create: () => ({ handle: ({ id }, { state }) => add(id, state), onTimer: (_, { state }) => add('timer', state) }),
  });
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(directory.path, 'data') };
  placed = await placeArchive(ensemble.dataDir, place);
  const app = await start({
    log: (_, text) => lines.push(text),
    config: { ensemble, propagator: placed.propagator, pipelines: [{ name: 'carts', topic: 'items', handler }] },
  });
  runtime = app;
  assert.is(
    await app.request('items', { type: 'x', id: 'once', partitionkey: 'bob' }, { onDuplicate: 'reply' }),
    'once',
  );
  await eventually(() => app.pipelines.status().pipelines[0]?.handled === 4);
  const states = (await collect(app.states<string[]>('carts'))).map(({ key, state }) => `${key}: ${state}`);
  assert.equal(states, ['ada: arm,timer', 'bob: once', 'cy: flaky,behind', 'di: delayed', 'ed: unsaved']);
  assert.equal(await app.countStates('carts', { by: 'last' }), { timer: 1, behind: 1, delayed: 1 });
  assert.equal(await collect(app.entries('carts', 'ada')), [{ name: 'timer', value: true }]);
  assert.equal((await app.timeline('ada'))[0]?.state, ['arm']);
  return lines.join();
}

t('its store opens without a rebuild, its work takes effect once, and its keys take entries and labels', async () => {
  assert.not.match(await takesEffectOnce('log'), /rebuil/);
});

t('its work takes effect once on Kafka too', async () => {
  await takesEffectOnce('kafka');
});

t.run();
