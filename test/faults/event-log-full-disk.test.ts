/**
 * A full disk under a whole service: senders get an error, nothing that was acknowledged is lost, no event is given up,
 * and generators and handlers resume by themselves once there is space. It uses a real process whose storage calls see
 * a full disk (support/full-disk.ts).
 */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { KilledService } from '../support/killed-service.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { consumedBy, hasReadAll, isThrough, readVisible, visibleIn } from '../support/topic-progress.ts';

const PRELOAD = fileURLToPath(new URL('../support/full-disk.js', import.meta.url));
/** A sender that hears nothing for so long is not told. */
const ANSWER_MS = 20_000;
const MADE = 3000;
/** Slow enough that the generator still has events left when the first service stops, even on a busy machine. */
const SLOW_PER_SECOND = 20;
const PLACE = { group: 'made', topic: 'made', partitions: 3 };
const POSTED = { group: 'posted', topic: 'posted' };
const DOOR = /http: events at (\S+)/;

const full = suite('faults/event log: full disk');

const log = { use: 'log', options: { partitions: PLACE.partitions, dedupeMs: 600_000 } };

/** Events that came by HTTP, and those of a generator that remembers its place; both are tallied and passed on. */
function configOf(dataDir: string, perSecond?: number) {
  const handler = { use: testPlugin('tallying-handler'), threads: 1, deadLetter: { topic: 'dead' } };
  return {
    ensemble: { clientPort: 0, dataDir },
    pipelines: [
      { name: 'posted', topic: 'posted', generator: { use: 'http', options: { port: 0 } }, propagator: log, handler },
      {
        name: PLACE.group,
        topic: PLACE.topic,
        generator: { use: 'load', options: { count: MADE, keys: 5, perSecond } },
        propagator: log,
        handler,
      },
      { name: 'tallied', topic: 'tallied', propagator: log },
    ],
  };
}

/** @returns the status, and what was said */
async function post(url: string, n: number): Promise<{ readonly status: number; readonly text: string }> {
  const response = await fetch(url, {
    signal: AbortSignal.timeout(ANSWER_MS),
    method: 'POST',
    headers: { 'content-type': 'application/cloudevents+json' },
    body: JSON.stringify({
      specversion: '1.0',
      id: `p${n}`,
      source: '/test',
      type: 'posted',
      partitionkey: `posted-${n % 4}`,
      data: { n },
    }),
  });
  return { status: response.status, text: await response.text() };
}

async function idsIn(runtime: Runtime, topic: string): Promise<readonly string[]> {
  const ids: string[] = [];
  await readVisible(runtime, topic, ({ event }) => ids.push(event.id));
  return ids.sort();
}

/** What a stopped service has left: every event that was answered, every event that was made, each passed on once. */
async function assertWhole(ensemble: Configuration['ensemble'], answered: readonly string[]): Promise<void> {
  const runtime = await start({ config: { ensemble }, log: () => undefined });
  try {
    const posted = await idsIn(runtime, 'posted');
    const made = await idsIn(runtime, 'made');
    assert.equal(posted, [...answered].sort());
    assert.is(made.length, MADE);
    assert.equal(await idsIn(runtime, 'tallied'), [...posted, ...made].sort());
    assert.is(await visibleIn(runtime, 'dead'), 0, 'events that were given up');
  } finally {
    await runtime.close();
  }
}

async function beFull(service: KilledService, url: string, numbers: readonly number[]): Promise<void> {
  for (const n of numbers) {
    const { status, text } = await post(url, n);
    assert.is(status, 503, text);
  }
  // Longer than the attempts of a handler would last.
  const untilMs = performance.now() + 5000;
  await service.until('a while', async () => performance.now() > untilMs);
  assert.is((await service.client.exists('/tally'))?.numChildren, 9, 'what is there is read');
}

/** @returns where events are taken */
async function begin(service: KilledService): Promise<string> {
  await service.start();
  await service.until('the door for events', async () => DOOR.test(service.output));
  return DOOR.exec(service.output)?.[1] ?? '';
}

async function takes(service: KilledService, url: string, numbers: readonly number[]): Promise<void> {
  for (const n of numbers) {
    await service.until(`event ${n} taken`, async () => (await post(url, n)).status === 204);
  }
}

/** From one number to another, both included. */
function range(from: number, to: number): readonly number[] {
  return Array.from({ length: to - from + 1 }, (_, index) => from + index);
}

full('the sender is told, nothing is lost or given up, and all goes on with room, also after a stop', async () => {
  const directory = makeTemporaryDirectory('event-full-disk');
  const marker = join(directory.path, 'full');
  const dataDir = join(directory.path, 'data');
  const process = { env: { FULL_DISK_MARKER: marker, FULL_DISK_DIRECTORY: dataDir }, nodeArgs: ['--import', PRELOAD] };
  const serviceAt = (perSecond?: number) =>
    new KilledService({ directory: directory.path, config: configOf(dataDir, perSecond), process });
  let service = serviceAt(SLOW_PER_SECOND);
  try {
    let url = await begin(service);
    await takes(service, url, range(1, 20));
    await service.until('some events', async () => (await consumedBy(service.clientPort, PLACE)) > 40);

    writeFileSync(marker, '');
    await beFull(service, url, range(21, 23));
    rmSync(marker);
    await takes(service, url, range(21, 30));

    writeFileSync(marker, '');
    await beFull(service, url, range(31, 33));
    assert.is(await service.stop(), 1, 'a stop that cannot commit what is done says so by its exit code');
    rmSync(marker);
    service = serviceAt();
    url = await begin(service);
    await takes(service, url, range(31, 40));
    await service.until('all made events', () => isThrough(service, PLACE, MADE), 60_000);
    // A stop leaves the backlog for the next start.
    await service.until('all posted events', () => hasReadAll(service.clientPort, POSTED));
    assert.is(await service.stop(), 0, 'the exit code of the stopped service');
    await assertWhole(
      configOf(dataDir).ensemble,
      range(1, 40).map((n) => `p${n}`),
    );
  } finally {
    await service.kill9();
    directory.remove();
  }
});

full.run();
