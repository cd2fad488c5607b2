/** How the `kafka` propagator ends a transaction that ZooKeeper has committed. The broker is a script. */

import type { ZnodeAccess } from '../../../../core/hooks/steps.ts';
import type { KafkaCluster, TopicLayout } from '../../../../plugins/propagators/kafka/cluster.ts';
import { CommitCopies } from '../../../../plugins/propagators/kafka/commit-copies.ts';
import type { CopyTopics } from '../../../../plugins/propagators/kafka/copy-topics.ts';
import type { KafkaWriter } from '../../../../plugins/propagators/kafka/producer.ts';
import { KafkaTransactions } from '../../../../plugins/propagators/kafka/transactions.ts';
import { MapZnodes, VirtualClock } from '../../../../runtime/app/testing.ts';
import { withChildren } from '../../../support/map-tree.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/propagators/kafka: transactions');
const LAYOUT = unchecked<TopicLayout>({ cluster: 'c', topicId: 't' });
const WRITER = unchecked<KafkaWriter>({ place: async () => [], writeAll: async () => [] });

function accessTo(tree: MapZnodes): ZnodeAccess {
  return {
    ...withChildren(tree),
    ensure: async (path) => tree.put(path, ''),
    remove: async (path) => tree.remove(path),
  };
}

/** One process. @param end  gets each request to end a transaction */
function open(znodes: ZnodeAccess, end: (isCommit: boolean) => void): KafkaTransactions {
  const cluster = unchecked<KafkaCluster>({
    prefix: '',
    signal: new AbortController().signal,
    context: { topic: 't', clock: new VirtualClock() },
    layout: async () => LAYOUT,
    coordinatorOf: async () => 1,
    withRetries: (_: string, act: () => Promise<unknown>) => act(),
    async call(name: string, _: number, [, , , isCommit]: [string, bigint, number, boolean]) {
      if (name === 'EndTxn') end(isCommit);
      return { producerId: 1n, producerEpoch: 0 };
    },
  });
  const copies = new CommitCopies(cluster, unchecked<CopyTopics>({ forWriting: async () => null }), znodes);
  return new KafkaTransactions(cluster, { writer: WRITER, copies, znodes }, Promise.resolve(LAYOUT));
}

/** Commits one transaction in ZooKeeper, and stops. @returns the transactions that the next process ends, and how */
async function endedByNextProcess(end: () => void): Promise<readonly string[]> {
  const znodes = accessTo(new MapZnodes());
  const first = open(znodes, end);
  const part = await first.prepare([], new AbortController().signal);
  assert.is(await znodes.commit(part.ops), 'committed');
  part.committed();
  await first.close();
  const ended = new Set<string>();
  await open(znodes, (isCommit) => ended.add(isCommit ? 'commit' : 'abort')).finishOthers();
  return [...ended];
}

t('a stop that has ended its transaction leaves nothing to the next process', async () => {
  assert.equal(await endedByNextProcess(() => {}), []);
});

t('the next process commits a transaction that a stop could not end', async () => {
  const ended = await endedByNextProcess(() => {
    throw new Error('the topic is closed');
  });
  assert.equal(ended, ['commit']);
});

t.run();
