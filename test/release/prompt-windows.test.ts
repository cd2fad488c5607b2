/** The hold delays no window that was prompt in 0.1.1, which has no hold. Both builds play each situation on a simulated clock. */

import { pathToFileURL } from 'node:url';
import type { CloudEvent } from 'threadkeeper';
import type * as Testing from 'threadkeeper/testing';
import { builtRelease, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('release/prompt-windows', { timeoutMs: 240_000 });
const OLD_ROOT = await builtRelease(RELEASES['0.1.1']);

const SECONDS = 9;
const HISTORY = Array.from({ length: 200 }, (_, n) => ({
  type: 't',
  partitionkey: `k${n % 4}`,
  time: new Date(n * 1000).toISOString(),
}));
const FILTER = { use: 'filter', options: { where: { part: 'type', is: 't' } } };

interface Situation {
  /** Options of the window. */
  readonly window?: object;
  /** What the feeder's handler emits. Default: its event. */
  readonly emits?: (event: CloudEvent) => object | null;
  readonly more?: readonly object[];
  readonly propagator?: string;
  readonly before?: (topology: Testing.TestTopology) => Promise<unknown>;
  /** Where the present events go in each second, if any. */
  readonly live?: (second: number) => { readonly topic: string; readonly events: readonly object[] };
}

const backlog = (topology: Testing.TestTopology) => topology.publish('raw', HISTORY);
/** The call for the first event takes four seconds. */
const withSlowCalls = () => ({ topic: 'raw', events: [{ type: 'slow' }, { type: 't' }] });

const SITUATIONS: Readonly<Record<string, Situation>> = {
  'behind a long backlog whose events get no time': { emits: () => ({ type: 't' }), before: backlog },
  'beside an abandoned, paused backfill': {
    before: (topology) =>
      backlog(topology)
        .then(() => topology.advance(300))
        .then(() => topology.pause('feeder')),
    live: () => ({ topic: 'a', events: [{ type: 't' }] }),
  },
  'behind a feeder that emits rarely and has caught up': {
    window: { idleMs: 1000 },
    emits: (event) => (event.type === 't' ? event : null),
    live: (second) => ({ topic: 'raw', events: [{ type: second % 4 === 0 ? 't' : 'noise' }] }),
  },
  'with a late topic': { window: { late: 'late' }, live: withSlowCalls },
  'with lateMs': { window: { lateMs: 500 }, live: withSlowCalls },
  'in a loop of pipelines': {
    more: [{ name: 'loop', topic: 'counts', operators: [FILTER], to: 'raw' }],
    live: withSlowCalls,
  },
  'on memory': { propagator: 'memory', live: withSlowCalls },
};

/** @returns when each window of the present was first emitted */
async function play(root: string, situation: Situation): Promise<readonly number[]> {
  const { testTopology, VirtualClock }: typeof Testing = await import(pathToFileURL(entryFile(root, './testing')).href);
  const { emits = (event) => event, more = [], propagator = 'log', before, live } = situation;
  // Otherwise a handler that waits for the clock would hold nothing anyway.
  const clock = Object.defineProperty(new VirtualClock(), 'isVirtual', { value: false });
  const use = async (input: CloudEvent, { signal }: { signal: AbortSignal }) => {
    await clock.wait(input.type === 'slow' ? 4000 : 250, signal);
    const event = emits(input);
    return { events: event === null ? [] : [{ topic: 'a', event }] };
  };
  const window = { use: 'window', options: { tumbling: { sizeMs: 2000 }, by: 'specversion', ...situation.window } };
  const feeder = { name: 'feeder', topic: 'raw', handler: { use, concurrency: live === undefined ? 1 : 8 } };
  const pipelines = [feeder, { name: 'w', topic: 'a', operators: [window], to: 'counts' }, ...more];
  const topology = await testTopology({ clock, propagator, pipelines });
  await before?.(topology);
  for (let second = 0; second < SECONDS; second += 1) {
    const now = live?.(second);
    if (now !== undefined) await topology.publish(now.topic, now.events as never);
    await topology.advance(1000);
  }
  await topology.close();
  const isFirst = ({ time = '', data }: CloudEvent) => time >= '2024' && !Object.hasOwn(data as object, 'revision');
  return topology.events('counts').flatMap(({ event, atMs }) => (isFirst(event) ? atMs : []));
}

for (const [name, situation] of Object.entries(SITUATIONS)) {
  t(`windows close within a second of those of 0.1.1, ${name}`, async () => {
    const [old, now] = [await play(OLD_ROOT, situation), await play(THIS_CHECKOUT, situation)];
    const seen = `they closed at ${old}, and now at ${now}`;
    assert.ok(old.length >= 2 && old.length === now.length, seen);
    assert.ok(
      old.every((atMs, at) => Math.abs(atMs - (now[at] ?? Infinity)) < 1000),
      seen,
    );
  });
}

t.run();
