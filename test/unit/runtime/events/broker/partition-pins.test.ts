import fs from 'node:fs';
import { join } from 'node:path';
import { PartitionHome } from '../../../../../runtime/events/broker/partition-home.ts';
import { PartitionPins } from '../../../../../runtime/events/broker/partition-pins.ts';
import type { PartitionLog } from '../../../../../runtime/events/storage/partition/partition-log.ts';
import { eventually } from '../../../../support/eventually.ts';
import { batch, contentOf, openLog, store } from '../../../../support/partition-records.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('events/broker/partition pins');
const directory = makeTemporaryDirectory('pins');
t.after(() => directory.remove());

const sameKey = (n: number): Buffer => batch([{ key: 'k', value: `v${n}` }]);

function homeOf(log: PartitionLog): PartitionHome {
  return new PartitionHome({ topic: 't', topicId: '', partition: 0, epoch: 1, log, waitsForDisk: true, onMoved() {} });
}

for (const cleanup of ['compact', 'delete'] as const) {
  t(
    `the pins show the noted state, even if the owner appends, seals and cleans (${cleanup}) before their turn`,
    async () => {
      const root = fs.mkdtempSync(join(directory.path, cleanup));
      const pins = new PartitionPins();
      const settings = { cleanup, segmentBytesMax: 300, retentionBytes: 300 };
      const log = await openLog({ directory: join(root, 'live'), files: pins.files, settings });
      for (let n = 0; n < 10; n += 1) await store(log, sameKey(n));
      const noted = contentOf(log);
      const pinning = pins.note([homeOf(log)])(join(root, 'link'));
      for (let n = 10; n < 20; n += 1) log.append(sameKey(n), 'client');
      log.clean();
      await log.sync();
      await eventually(() => !log.clean().hasMore);
      assert.not.ok(contentOf(log).includes('0 v0'));
      await log.close();
      const [{ files = [] } = {}] = await pinning;
      fs.mkdirSync(join(root, 'copy'));
      for (const { name, link, bytes } of files) {
        fs.writeFileSync(join(root, 'copy', name), fs.readFileSync(link).subarray(0, bytes ?? undefined));
      }
      const copy = await openLog({ directory: join(root, 'copy'), files: pins.files, settings });
      assert.equal(contentOf(copy), noted);
      await copy.close();
    },
  );
}

t('a link that cannot be made fails the backup, not the write', async () => {
  const pins = new PartitionPins();
  const settings = { segmentBytesMax: 1 };
  const log = await openLog({ directory: join(directory.path, 'unlinked'), files: pins.files, settings });
  await store(log, sameKey(0));
  const pinning = pins.note([homeOf(log)])(join(directory.path, 'no such folder', 'link'));
  await store(log, sameKey(1));
  assert.equal(contentOf(log), ['0 v0', '1 v1']);
  assert.match((await pinning)[0]?.problem ?? '', /ENOENT/);
  await log.close();
});

t('a growing segment that was removed under its owner fails the backup', async () => {
  const pins = new PartitionPins();
  const log = await openLog({ directory: join(directory.path, 'removed'), files: pins.files });
  await store(log, sameKey(0));
  fs.rmSync(log.directory, { recursive: true });
  const [pinned] = await pins.note([homeOf(log)])(join(directory.path, 'link'));
  assert.match(pinned?.problem ?? '', /0\.log is missing/);
  await log.close();
});

t.run();
