/** What the continuous backup makes of a segment that has changed between two moments of one process. */

import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { emptyBatch } from '../../../../../../core/events/log/partition/empty-batch.ts';
import { toZxid } from '../../../../../../core/kit/zxid.ts';
import type { BackupPoint } from '../../../../../../runtime/app/data/backup/moment.ts';
import { examineMoment } from '../../../../../../runtime/app/data/continuous-backup/changes.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('app/data/backup/changes');

const FOLDER = 'events/orders/0';
const PATH = `${FOLDER}/${'0'.repeat(20)}.log`;

/** One batch up to each of these offsets. */
function batches(...ends: number[]): Buffer {
  return Buffer.concat(ends.map((to, at) => emptyBatch({ from: ends[at - 1] ?? 0, to, epoch: 0 })));
}

/** The backup has batches up to the offsets 2 and 4. Then the segment changes, and ends at 6. */
async function afterChange(change: (path: string) => void) {
  const directory = makeTemporaryDirectory('changes');
  const link = join(directory.path, PATH);
  const momentAt = (endOffset: number): BackupPoint => ({
    ...{ origin: 'test', dataDir: directory.path, timeMs: 0, zxid: toZxid(1), topics: 1, partitions: 1, pauseMs: 0 },
    damaged: [],
    files: [{ path: PATH, link, end: fs.statSync(link).size }],
    ends: [{ folder: FOLDER, topicId: 'id', endOffset }],
  });
  try {
    fs.mkdirSync(dirname(link), { recursive: true });
    fs.writeFileSync(link, batches(2, 4));
    const first = momentAt(4);
    const examined = await examineMoment(first, { contents: null, examined: new Map() });
    const files = new Map([[PATH, { copies: [], stamp: '', blocks: [], tail: batches(2, 4) }]]);
    const contents = { origin: 'test', zxid: '1', files, ends: new Map(first.ends.map((end) => [end.folder, end])) };
    change(link);
    const [file] = await examineMoment(momentAt(6), {
      contents,
      examined: new Map(examined.map((one) => [PATH, one])),
    });
    return [file?.change, file?.kept.tail.length];
  } finally {
    directory.remove();
  }
}

t('after an append, the backup keeps what it has, and checks only the new end', async () => {
  const append = (path: string) => fs.appendFileSync(path, emptyBatch({ from: 4, to: 6, epoch: 0 }));
  assert.equal(await afterChange(append), ['grown', batches(2, 4).length]);
});

t('a file that was cut and has grown beyond its old size is sent again', async () => {
  assert.equal(await afterChange((path) => fs.writeFileSync(path, batches(1, 4, 6))), ['other', 0]);
});

t('a new file with the same name is compared and checked, even if it begins with the same bytes', async () => {
  const replace = (path: string): void => {
    fs.writeFileSync(`${path}.tmp`, batches(2, 4, 6));
    fs.renameSync(`${path}.tmp`, path);
  };
  assert.equal(await afterChange(replace), ['other', batches(2, 4).length]);
});

t('an append that skips offsets gets the full check, and one that ends early is damage', async () => {
  const append = (from: number, to: number) =>
    afterChange((path) => fs.appendFileSync(path, emptyBatch({ from, to, epoch: 0 })));
  assert.is((await append(5, 6))[0], 'other');
  await assert.rejects(() => append(4, 5), /is damaged/);
});

t.run();
