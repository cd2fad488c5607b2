/** A pipeline refuses damaged state until an operator accepts the loss, and no backup takes in damage before that. */

import { appendFileSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { LogTopic } from '../../runtime/events/move/log-topic.ts';
import { OwnerLink } from '../../runtime/events/topics/owners/owner-link.ts';
import { SEGMENT, Shop } from '../support/damaged-shop.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/damaged state');
const directory = makeTemporaryDirectory('damaged-state');
const shop = new Shop(`${directory.path}/shop`);
t.before.each(() => shop.reset({ replicas: 1 }));
t.after.each(() => shop.stop());
t.after(() => directory.remove());

const STATE = 'data/events/keep.state/0';
const LOG = `${STATE}/${SEGMENT}`;
const ADVICE = 'threadkeeper events losses keep.state';

/** A busy main thread may miss its time to report on pipelines, so it waits for their checks. */
async function readyzSays(status: number, text: RegExp): Promise<void> {
  const [replica] = (await shop.runtime.status()).replicas;
  await eventually(async () => {
    const response = await fetch(`http://127.0.0.1:${replica?.adminPort}/readyz?verbose`);
    return text.test(await response.text()) && response.status === status;
  });
}

async function accept(topic = 'keep.state'): Promise<string> {
  const { exitCode, stdout, stderr } = await shop.ask('events', 'losses', topic, '--accept');
  assert.is(exitCode, 0, stderr);
  assert.match(stdout, 'The loss is accepted');
  return stdout;
}

async function backUp(): Promise<void> {
  const { exitCode, stderr } = await shop.ask('backup', shop.at('nightly'));
  assert.is(exitCode, 0, stderr);
  const verdict = await shop.verify('nightly');
  assert.is(verdict.exitCode, 0, verdict.stdout);
}

async function backupFails(cause: RegExp): Promise<void> {
  const manifest = () => readFileSync(shop.at('nightly/threadkeeper.backup'), 'utf8');
  const before = manifest();
  const { exitCode, stderr } = await shop.ask('backup', shop.at('nightly'));
  assert.is(exitCode, 1);
  assert.match(stderr, cause);
  assert.is(manifest(), before);
  const { stdout } = await shop.verify('nightly');
  assert.match(stdout, 'no damage');
  assert.not.match(stdout, 'unfinished');
}

t('damaged state stops its pipeline, with the way out everywhere, until the loss is accepted', async () => {
  shop.flip(LOG, 'newer');
  // With its store, a start may not read the damaged record.
  shop.remove('data/stores');
  assert.match((await shop.verify()).stdout, ADVICE);
  await shop.start({ adminPort: 0 });
  await readyzSays(503, /state in keep\.state\/0: .*offsets 6 to 7 are lost.*events losses keep\.state/);
  assert.match((await shop.ask('status')).stdout, ADVICE);
  const waiting = shop.get('bob');

  const { stdout } = await shop.ask('events', 'losses', 'keep.state');
  assert.match(stdout, /offsets 6 to 7 are lost\n {2}written after \S+ and before \S+\n/);
  assert.match(stdout, 'up to date: 1\nKeys that may be out of date, or should be deleted: 2\n  ada\n  bob\n');
  assert.match(stdout, `Nothing was changed. Restore a backup, or accept the loss for good: ${ADVICE} --accept`);
  await readyzSays(503, /state in keep\.state/);
  assert.is(shop.runtime.pipelines.status().pipelines[0]?.handled, 0);

  await accept();
  assert.equal([await waiting, await shop.get('ada'), await shop.get('cy')], ['older', 'current', 'last']);
  await readyzSays(200, /pipeline keep ok/);
  assert.is((await shop.runtime.status()).damaged, undefined);
  assert.match((await shop.ask('events', 'losses', 'keep.state')).stdout, 'has no loss to accept');
  await shop.stop();
  assert.is((await shop.verify()).exitCode, 0);
  await shop.start();
  assert.is(await shop.get('bob'), 'older');
});

t('a sound store is rebuilt once a read finds that its topic has lost records', async () => {
  shop.flip(LOG, 'newer');
  await shop.start({ adminPort: 0 });
  // Saving the store after this commit reads the end of the topic.
  await shop.runtime.publish('in', { type: 'set', partitionkey: 'di', data: 'new' });
  await readyzSays(503, /state in keep\.state\/0: .*offsets 6 to 7 are lost/);
  // The rebuild waits at the loss, before cy.
  await eventually(() => shop.runtime.pipelines.status().pipelines[0]?.keys === 2);
  await accept();
  assert.equal(await Promise.all(['bob', 'cy', 'di'].map((key) => shop.get(key))), ['older', 'last', 'new']);
});

t('an accepted loss does not cover later damage next to it', async () => {
  shop.flip(LOG, 'outdated');
  shop.remove('data/stores');
  await shop.start();
  await accept();
  assert.is(await shop.get('ada'), 'current');
  await shop.stop();
  shop.flip(LOG, 'current');
  shop.remove('data/stores');
  assert.is((await shop.verify()).exitCode, 1);
  await shop.start({ adminPort: 0 });
  // Which offsets depends on whether compaction has run since.
  await readyzSays(503, /are lost/);
  await accept();
  assert.is(await shop.get('ada'), undefined);
});

t("damage in an operator's state has the same way out", async () => {
  const dedupe = { name: 'once', topic: 'all', propagator: { use: 'log' }, operators: [{ use: 'dedupe' }], to: 'in' };
  const send = (id: string) =>
    shop.runtime.publish('all', [{ id, source: '/test', type: 'set', partitionkey: 'di', data: id }]);
  await shop.start({}, [dedupe]);
  await send('first-id');
  await eventually(async () => (await shop.get('di')) === 'first-id');
  await shop.stop();
  shop.flip(`data/events/once.state/0/${SEGMENT}`, 'first-id');
  await shop.start({ adminPort: 0 }, [dedupe]);
  await send('second-id');
  await readyzSays(503, /state in once\.state/);
  await accept('once.state');
  await eventually(async () => (await shop.get('di')) === 'second-id');
  await readyzSays(200, /pipeline once ok/);
});

t('events move reads past a loss only once it is accepted', async () => {
  shop.flip(`data/events/in/0/${SEGMENT}`, 'older');
  await shop.start();
  const log = await shop.runtime.eventLog();
  const side = new LogTopic(log, await log.openTopic('in'));
  const offsets = async (): Promise<number[]> => {
    const found: number[] = [];
    for await (const records of side.scan(0, 0, 5)) found.push(...records.map(({ offset }) => offset));
    return found;
  };
  await assert.rejects(offsets, /cannot be read whole/);
  await accept('in');
  assert.equal(await offsets(), [0, 1, 3, 4]);
  await shop.stop();
  assert.match((await shop.verify()).stdout, /^note .*\n.*offsets 2 to 2 are lost\n +the loss was accepted/);
});

// As when compaction removes an accepted loss, or the process is out of file descriptors for a moment.
t('a read skips nothing if its failure has ended before it asks for the cause', async () => {
  await shop.start();
  const [partition] = (await (await shop.runtime.eventLog()).openTopic('in')).partitions;
  const segment = `data/events/in/0/${SEGMENT}`;
  const place = readFileSync(shop.at(segment)).indexOf('older');
  const whole = await partition?.read(2, 1);
  const { explain } = OwnerLink.prototype;
  OwnerLink.prototype.explain = function (handle, from) {
    OwnerLink.prototype.explain = explain;
    shop.flip(segment, place);
    return this.explain(handle, from);
  };
  shop.flip(segment, place);
  await partition?.uncache();
  assert.equal(await partition?.read(2, 1), whole);
  assert.is(OwnerLink.prototype.explain, explain, 'the first fetch has failed');
});

t('a backup of data format 4, whose manifest has no end offsets, verifies, is protected and is continued', async () => {
  const path = shop.at('nightly/threadkeeper.backup');
  const { endOffsets: _, ...manifest } = JSON.parse(readFileSync(path, 'utf8'));
  writeFileSync(path, JSON.stringify(manifest));
  shop.flip(LOG, 'outdated');
  await shop.start();
  await backupFails(/offsets 0 to 1 are lost/);
  await accept();
  await backUp();
});

t('a backup is not replaced after all topics have vanished, and another folder accepts the loss', async () => {
  shop.remove('data/events');
  await shop.start();
  await backupFails(/every partition ends before it did in the backup.*\n.*another folder/);
  assert.is((await shop.ask('backup', shop.at('another'))).exitCode, 0);
});

t('a missing state folder makes /readyz 503 until it is given up', async () => {
  shop.remove(STATE);
  await shop.start({ adminPort: 0 });
  await readyzSays(503, /state in keep\.state\/0: .*the folder is missing/);
  assert.match((await shop.ask('events', 'losses', 'keep.state')).stderr, '@partitions/keep.state/0');
  shop.remove('data/events/@partitions/keep.state/0');
  assert.is(await shop.get('ada'), undefined);
  await readyzSays(200, /pipeline keep ok/);
});

const size = (path: string): number => readFileSync(shop.at(path)).findLastIndex((byte) => byte !== 0);
const HARMS: Readonly<Record<string, (path: string) => void>> = {
  'a flipped bit': (path) => shop.flip(path, 'newer'),
  'a flipped bit in the last batch': (path) => shop.flip(path, size(path) - 2),
  'a cut': (path) => truncateSync(shop.at(path), size(path) - 100),
};

for (const [name, harm] of Object.entries(HARMS)) {
  for (const topic of ['in', 'keep.state']) {
    t(`after ${name} in ${topic} that the process has not seen, backups fail until the loss is accepted`, async () => {
      await shop.start({ adminPort: 0 });
      await shop.set('di', 'since the backup');
      await shop.stop();
      await shop.start({ adminPort: 0 });
      await shop.runtime.stateOf('keep', 'ada');
      harm(`data/events/${topic}/0/${SEGMENT}`);
      await backupFails(new RegExp(`${topic}/0/0+\\.log\n.* are lost\n.*threadkeeper events losses ${topic}`));
      await accept(topic);
      await shop.set('eve', 'after the loss');
      await backUp();
      await shop.stop();
      shop.copy('nightly', 'data');
      await shop.start();
      assert.equal([await shop.get('ada'), await shop.get('eve')], ['current', 'after the loss']);
      assert.is((await shop.runtime.status()).damaged, undefined);
    });
  }
}

t('the growing segment is checked to its end, although its last batches are still read from memory', async () => {
  await shop.start();
  await shop.set('di', 'the very last');
  shop.flip(`data/events/in/0/${SEGMENT}`, 'the very last');
  await backupFails(/offsets 5 to 5 are lost/);
  await accept('in');
  await backUp();
});

t('a segment or a folder that is gone is not removed from the backup', async () => {
  shop.remove(`data/events/in/0/${SEGMENT}`);
  await shop.start();
  await backupFails(/in\/0\/0+\.log\n +it is missing; offsets 0 to 4 are lost/);
  await accept('in');
  await backUp();
  shop.remove('data/events/in/0');
  await backupFails(/in\/0\n +the folder is missing/);
});

t('damage at the end of a backup is not taken for an unfinished write', async () => {
  const copy = `nightly/events/in/0/${SEGMENT}`;
  shop.flip(copy, size(copy) - 2);
  const { exitCode, stdout } = await shop.verify('nightly');
  assert.is(exitCode, 1);
  assert.match(stdout, 'offsets 4 to 4 are lost');
});

t('a damaged txn log, snapshot or session secret is not copied', async () => {
  await shop.start();
  await shop.set('di', 'since the backup');
  const [log, snapshot] = [shop.historyFile('data', 'log.'), shop.historyFile('data', 'snapshot.')];
  for (const [path, at] of [
    [log, 200],
    [snapshot, 40],
  ] as const) {
    shop.flip(path, at);
    await backupFails(/data\/version-2.*\n.*\n.*threadkeeper verify/);
    shop.flip(path, at);
  }
  await backUp();
  appendFileSync(shop.at('data/threadkeeper.session-secret'), 'noise');
  await backupFails(/is not a valid session secret: restore it, or remove it/);
  shop.remove('data/threadkeeper.session-secret');
  await backUp();
});

t.run();
