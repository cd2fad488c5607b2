/** A `<name>.merged` that release 0.1.4 has stored on `log`. interop/merged-copy-on-kafka.test.ts has the same on Kafka. */

import { join } from 'node:path';
import type { App } from 'threadkeeper';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { MergedCopy } from './definitions/merged-copy.ts';

const t = suite('release/merged copy', { timeoutMs: 400_000 });
const directory = makeTemporaryDirectory('merged-copy');
const [clientPort] = await findFreePorts(1);
const config = {
  ensemble: { replicas: 1, clientPort },
  topics: { left: { partitions: 1 }, right: { partitions: 1 } },
};
const read = new MergedCopy({ cwd: join(directory.path, 'read'), config });
const split = new MergedCopy({ cwd: join(directory.path, 'split'), config });
const keyless = new MergedCopy({ cwd: join(directory.path, 'keyless'), config });
const lenient = new MergedCopy({ cwd: join(directory.path, 'keyless'), config: { ...config, strict: false } });

t.after.each(async () => void (await Promise.all([read, split, keyless, lenient].map((one) => one.close()))));
t.after(() => directory.remove());

t('a start refuses while a group or a tap relies on the topic, and the old release can follow its advice', async () => {
  const old = await read.open('old', { hasTap: true });
  await old.call('publish', 'left', { type: 'number', partitionkey: 'a', data: 1 });
  await old.call('consumeOne' as keyof App, 'totals.merged', 'audit');
  await old.stop();
  const refused = await read.open('new', { hasTap: true });
  const refusal = await refused.call('start').then(String, String);
  await refused.kill();
  assert.match(refusal, /no tap of the hook generated.*plugin spy/s);
  const [, advice] = /run "threadkeeper cli (deleteall [^"]+audit[^"]+)"/.exec(refusal) ?? [];
  assert.ok(advice, refusal);

  const again = await read.open('old', { hasTap: true });
  await again.call('start');
  await read.command(again, `cli -server 127.0.0.1:${clientPort} ${advice}`);
  await again.stop();
  const upgraded = await read.open('new');
  await upgraded.call('catchUp', 'totals');
  assert.is(await upgraded.call('stateOf', 'totals', 'a'), 1);
  await upgraded.stop();
});

t('the state of three partitions is joined, and unread events count once, with a kill at each step', async () => {
  await (await split.write()).kill();
  await split.upgradeWithKills();
});

t(
  'a start refuses if several partitions have state for values without a key, and a new name gets past that',
  async () => {
    const old = await keyless.open('old', { hasTap: true });
    await old.call('start');
    await keyless.command(old, `events grow totals.merged --partitions 3 --pid ${old.pid}`);
    for (const data of [1, 2, 3, 4, 5, 6]) await old.call('publish', 'left', { type: 'number', data });
    await old.call('publish', 'left', { type: 'number', partitionkey: 'a', data: 7 });
    await old.call('catchUp', 'totals');
    await old.stop();
    const refused = await keyless.open('new');
    const refusal = await refused.call('start').then(String, String);
    await refused.kill();
    assert.match(
      refusal,
      /totals has state for values without a key.*a new name.*"strict": false.*events forget totals/s,
    );
    assert.not.match(refused.output, 'the data has format');

    const renamed = await lenient.open('new', { name: 'sums' });
    await renamed.call('catchUp', 'sums');
    await keyless.command(renamed, `events forget totals --yes --pid ${renamed.pid}`, 'new');
    assert.is(await renamed.call('stateOf', 'sums', 'a'), 7);
    await renamed.stop();
    const strict = await keyless.open('new', { name: 'sums' });
    assert.is(await strict.call('stateOf', 'sums', 'a'), 7);
  },
);

t.run();
