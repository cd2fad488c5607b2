/** Redriving dead letters whose topic no longer exists. */

import type { DeadLetter } from '../../../../../../core/events/contracts.ts';
import { HookTable } from '../../../../../../core/hooks/plugin-hooks.ts';
import memory from '../../../../../../plugins/propagators/memory.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { TransactionWriter } from '../../../../../../runtime/pipelines/base/effects/transaction-writer.ts';
import { Topic } from '../../../../../../runtime/pipelines/base/topics/topic.ts';
import { Topics } from '../../../../../../runtime/pipelines/base/topics/topics.ts';
import { DeadLetters } from '../../../../../../runtime/pipelines/event-path/dead-letters/dead-letters.ts';
import { redrive } from '../../../../../../runtime/pipelines/event-path/dead-letters/redrive.ts';
import { makeBench, makePropagator } from '../../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipeline/redrive');

function letterOf(topic: string): DeadLetter {
  const event = { specversion: '1.0', id: topic, source: '/s', type: 't' };
  const cause = { plugin: 'x', hook: 'handler x', message: 'no' };
  const time = '2024-01-01T00:00:00Z';
  return { pipeline: 'p', topic, partition: 0, offset: 1, event, attempts: 1, time, cause };
}

t('a dead letter of an unknown topic stays where it is, and does not keep others from leaving', async () => {
  const { clock, log } = { ...SYSTEM_SEAMS, log: { info: () => {}, warn: () => {} } };
  const seams = { ...SYSTEM_SEAMS, log };
  const topics = new Topics({ run: 'r', clock });
  topics.add(new Topic('here', await makePropagator(memory, {}, makeBench())));
  const letters = new DeadLetters({ pipeline: 'p', hooks: new HookTable(() => {}), topics, seams, topic: null });
  for (const topic of ['gone', 'here']) letters.add(letterOf(topic));
  const { signal } = new AbortController();
  const writer = () =>
    new TransactionWriter({ znodes: new MapZnodes(), pipeline: 'p', run: 'r', frameBytesMax: 1000, seams });
  const parts = { storedName: 'p', formerNames: [], intake: null, letters, topics, seams, signal, writer };
  const { matched, redriven, unfit } = await redrive({ pipeline: 'p' }, parts);
  assert.equal([matched, redriven, unfit], [2, 1, 1]);
  assert.equal(
    letters.list().map(({ topic }) => topic),
    ['gone'],
  );
});

t.run();
