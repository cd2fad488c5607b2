/** When a process that shares its pipeline has to rebuild its store. The topic is a list that another process appends to. */

import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { storeEvent } from '../../../../../../core/events/state/record-format.ts';
import { memoryStore, type OrderedStore } from '../../../../../../core/events/store/ordered-store.ts';
import type { ScanStart } from '../../../../../../core/hooks/steps.ts';
import { type MirrorOptions, StateMirror } from '../../../../../../runtime/pipelines/base/state/state-mirror.ts';
import { VirtualClock } from '../../../../../../runtime/testing/virtual-clock.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipelines/base/state/state-mirror');
const DAY_MS = 86_400_000;

function sharedMirror() {
  const clock = new VirtualClock();
  const log: { offset: number; event: CloudEvent }[] = [];
  const warnings: string[] = [];
  const topic = {
    name: 'p.state',
    hasOffsets: true,
    own: { find: async () => ({}) },
    async *scanFrom({ offset }: ScanStart) {
      if (offset < log.length) yield { events: log.slice(offset), next: log.length, end: log.length };
    },
  };
  const seams = {
    clock,
    random: () => 0.5,
    log: { info: () => {}, warn: (text: string) => void warnings.push(text) },
    startTimer: (ms: number, onTime: () => void) => clock.startTimer(ms, onTime),
  };
  const options = { pipeline: 'p', topic, directory: null, isShared: true, seams } as unknown as MirrorOptions;
  const mirror = new StateMirror(options, { onRecords: () => {}, onDue: () => {}, onLoaded: () => {} });
  const commitElsewhere = async (key: string): Promise<number> => {
    const event = storeEvent({ type: 'key', partition: 0, key, text: '{"state":1}' }, key) as CloudEvent;
    log.push({ offset: log.length, event });
    await mirror.catchUp();
    return mirror.counts.partitions[0]?.keys ?? 0;
  };
  return { clock, log, topic, mirror, warnings, commitElsewhere };
}

t('a quiet weekend costs no rebuild', async () => {
  const { clock, mirror, warnings, commitElsewhere } = sharedMirror();
  await commitElsewhere('friday');
  await clock.advance(2 * DAY_MS);
  assert.equal([await commitElsewhere('monday'), warnings], [2, []]);
  await mirror.close();
});

t('a process that was suspended for days rebuilds, because compaction may have removed deletions', async () => {
  const { clock, mirror, warnings, commitElsewhere } = sharedMirror();
  await commitElsewhere('friday');
  clock.set(clock.now() + 2 * DAY_MS);
  assert.is(await commitElsewhere('monday'), 2);
  assert.match(warnings[0] ?? '', /rebuilding .* compaction may have removed deletions/);
  await mirror.close();
});

t('a slow rebuild logs its progress at most every 5 s, and keeps the share for status up to date', async () => {
  const { clock, log, topic, mirror, warnings, commitElsewhere } = sharedMirror();
  for (const key of 'abcd') await commitElsewhere(key);
  const shares: unknown[] = [];
  topic.scanFrom = async function* ({ offset }) {
    for (const record of log.slice(offset)) {
      await clock.advance(3000);
      yield { events: [record], next: record.offset + 1, end: log.length };
      shares.push(mirror.loading?.share);
    }
  };
  clock.set(clock.now() + 2 * DAY_MS);
  await commitElsewhere('e');
  assert.equal([shares, mirror.loading], [[0.2, 0.4, 0.6, 0.8, 1], null]);
  assert.equal(warnings.slice(1), [
    'its store of keys has 40 % of topic p.state',
    'its store of keys has 80 % of topic p.state',
    'its store of keys is rebuilt, after 15000 ms',
  ]);
  await mirror.close();
});

t('a catch-up after days that is interrupted still rebuilds when it finds a gap later', async () => {
  const { clock, log, topic, mirror, warnings, commitElsewhere } = sharedMirror();
  await commitElsewhere('friday');
  const { scanFrom } = topic;
  topic.scanFrom = async function* () {
    topic.scanFrom = scanFrom;
    yield { events: [], next: 1, end: log.length, isGapless: true };
    throw new Error('interrupted');
  };
  clock.set(clock.now() + 2 * DAY_MS);
  const caughtUp = commitElsewhere('monday');
  await clock.advance(60_000);
  await caughtUp;
  assert.match(warnings.join(), /interrupted.*rebuilding .* compaction may have removed deletions/);
  await mirror.close();
});

t('partitions that arrive after a rebuild do not wait for its last save', async () => {
  const { log, mirror, commitElsewhere } = sharedMirror();
  const stores: OrderedStore = Object.getPrototypeOf(memoryStore());
  const { set, save } = stores;
  let saves = 0;
  stores.save = async () => void saves++;
  stores.set = function (key, value) {
    set.call(Object.assign(this, { unsavedBytes: 25 << 20 }), key, value);
  };
  try {
    await commitElsewhere('ada');
    log.push(...log.map(({ event }) => ({ offset: 1, event })));
    await mirror.catchUp('takeover');
    assert.is(saves, 0);
    await commitElsewhere('bob');
    assert.is(saves, 1);
  } finally {
    Object.assign(stores, { set, save });
    await mirror.close();
  }
});

t.run();
