import {
  type ConfigEntry,
  ENTRY_BYTES_MAX,
  encodeEntry,
  entryOf,
  parseEntry,
  sectionsOf,
} from '../../../../../../runtime/app/config/live/config-entry.ts';
import {
  APPLIED_PATH,
  type Applied,
  ConfigConflictError,
  ConfigHistory,
  HISTORY_MAX,
  HISTORY_PATH,
} from '../../../../../../runtime/app/config/live/config-history.ts';
import { loadConfig } from '../../../../../../runtime/app/config/load.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { EventZnodes } from '../../../../../../runtime/events/shared/event-znodes.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { sharedAbort } from '../../../../../../runtime/kit/shared-abort.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/live-config/config-history');

function historyOver(znodes: MapZnodes): ConfigHistory {
  const children = async (path: string): Promise<readonly string[]> => childrenIn(znodes, path);
  const read = znodes.read.bind(znodes);
  const readMany = (paths: readonly string[]) => Promise.all(paths.map(read));
  const withChildren = { read, readMany, commit: znodes.commit.bind(znodes), children };
  return new ConfigHistory(new EventZnodes(withChildren, SYSTEM_SEAMS, sharedAbort().signal));
}

/** The numbers that the tests use. */
async function childrenIn(znodes: MapZnodes, path: string): Promise<readonly string[]> {
  const names = Array.from({ length: 200 }, (_, index) => String(index));
  return names.filter((name) => znodes.text(`${path}/${name}`) !== null);
}

function entry(number: number): ConfigEntry {
  const config = { pipelines: { p: { inFlightMax: number } } };
  return {
    number,
    time: '2024-01-01T00:00:00.000Z',
    author: 'me',
    comment: `c${number}`,
    digest: `d${number}`,
    config,
    hidden: [],
  };
}

async function appendNext(history: ConfigHistory): Promise<Applied> {
  const last = await history.applied();
  await history.append(entry(last.next), last);
  return last;
}

t('numbers start at 1 without gaps, and the last entries are kept, newest first', async () => {
  const znodes = new MapZnodes();
  const history = historyOver(znodes);
  assert.equal(await history.applied(), { entry: null, version: null, next: 1 });
  for (let count = 0; count < HISTORY_MAX + 3; count += 1) await appendNext(history);
  const list = await history.list();
  assert.equal([list.length, list[0]?.number, list.at(-1)?.number], [HISTORY_MAX, HISTORY_MAX + 3, 4]);
  assert.equal((await history.entry(4)).config, entry(4).config);
  await assert.rejects(history.entry(3), /there is no configuration 3 \(kept: 4 to 53\)/);
});

t('of two concurrent entries, one is refused with the number of the other, and is not stored', async () => {
  const history = historyOver(new MapZnodes());
  const last = await appendNext(history);
  const seen = await history.applied();
  await history.append(entry(2), seen);
  const lost: unknown = await assert.rejects(
    history.append({ ...entry(2), comment: 'other' }, seen),
    /configuration 2 was applied meanwhile/,
  );
  assert.is(lost instanceof ConfigConflictError ? lost.number : null, 2);
  await assert.rejects(history.append(entry(1), last), ConfigConflictError);
  assert.is((await history.entry(2)).comment, 'c2');
});

t('the next number is free even if someone has deleted the last entry', async () => {
  const znodes = new MapZnodes();
  const history = historyOver(znodes);
  await appendNext(history);
  await appendNext(history);
  const { version } = await history.applied();
  await znodes.commit([{ type: 'delete', path: APPLIED_PATH, version: version ?? -1 }]);
  assert.is((await history.applied()).next, 3);
  await appendNext(history);
  assert.is((await history.applied()).entry?.number, 3);
});

t('an invalid entry is refused with its path', async () => {
  const znodes = new MapZnodes();
  const history = historyOver(znodes);
  await appendNext(history);
  for (const text of [
    '{',
    'null',
    '[1]',
    '"x"',
    '{"number":1.5}',
    JSON.stringify({ ...entry(1), hidden: ['a'] }),
    JSON.stringify({ ...entry(1), time: 5 }),
  ]) {
    znodes.put(APPLIED_PATH, text);
    await assert.rejects(history.applied(), /^\/threadkeeper\/config\/applied does not contain/);
    znodes.put(`${HISTORY_PATH}/1`, text);
    await assert.rejects(history.entry(1), /^\/threadkeeper\/config\/history\/1 does not contain/);
  }
});

t('an entry that is too large is refused before anything is written', async () => {
  const large = { ...entry(1), config: 'x'.repeat(ENTRY_BYTES_MAX) };
  assert.throws(() => encodeEntry(large), /takes at most 262144/);
  const history = historyOver(new MapZnodes());
  await assert.rejects(history.append(large, await history.applied()), RangeError);
  assert.is((await history.applied()).entry, null);
});

t('an entry gives back the configuration in the form of a file', async () => {
  const inline = {
    znodes: { '/a': '1' },
    plugins: ['./x.js', ['./y.js', { level: 2 }]],
    pipelines: [
      { name: 'b', topic: 't', handler: { use: 'log', options: { text: 'x' }, limits: { perSecond: 5 } } },
      { name: 'a', topic: 't' },
    ],
    schemas: { t: { schema: { type: 'object' } } },
  };
  const { sections, config } = await loadConfig({ inline, env: {}, cwd: process.cwd() });
  const kept = parseEntry('/x', encodeEntry({ ...entry(1), ...entryOf(sections) }));
  const restored = sectionsOf(kept, sections);
  const again = await loadConfig({ inline: restored, env: {}, cwd: process.cwd() });
  assert.equal(again.config, config);
  const swapped = { ...inline, pipelines: [...inline.pipelines].reverse() };
  const other = await loadConfig({ inline: swapped, env: {}, cwd: process.cwd() });
  assert.is(entryOf(other.sections).digest, entryOf(sections).digest);
});

t.run();
