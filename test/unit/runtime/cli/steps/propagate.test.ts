import { partitionOfKey } from '../../../../../core/events/envelope/partitioner.ts';
import { TOPIC_DEFAULTS } from '../../../../../core/events/topics/topic-settings.ts';
import { placeByModulo } from '../../../../../core/kit/placement/modulo.ts';
import { planOwners } from '../../../../../core/kit/placement/partition-owners.ts';
import { DryEventLog } from '../../../../../runtime/cli/steps/propagate.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('cli/steps/propagate');

const KEYS = Array.from({ length: 50 }, (_, index) => `k${index}`);

async function deliver(settings: Partial<typeof TOPIC_DEFAULTS>, replicas: number) {
  const log = new DryEventLog(replicas);
  const topic = await log.topic('t', { ...TOPIC_DEFAULTS, ...settings });
  const subscription = topic.subscribe('g');
  const events = KEYS.map((partitionkey, index) => {
    return { specversion: '1.0', id: `${index}`, source: '/', type: 'x', partitionkey } as const;
  });
  await topic.publish(events, new AbortController().signal);
  return { log, deliveries: (await subscription.pull(100)) ?? [] };
}

t('a key goes to the same partition as in the runtime, and offsets ascend from 0 in each', async () => {
  const { deliveries } = await deliver({ partitions: 8 }, 3);
  const next = new Map<number, number>();
  assert.is(deliveries.length, KEYS.length);
  for (const { key, partition, offset } of deliveries) {
    assert.is(partition, partitionOfKey(key ?? '', 8));
    assert.is(offset, next.get(partition) ?? 0);
    next.set(partition, offset + 1);
  }
});

t('partitions have the owners of the ring, or with placement modulo (x mod p) + 1', async () => {
  const modulo = (await deliver({ partitions: 8, placement: 'modulo' }, 3)).log;
  for (let x = 0; x < 8; x++) assert.is(modulo.ownerOf('t', x), placeByModulo({ x, p: 3 }));
  const ring = (await deliver({ partitions: 8 }, 3)).log;
  const noOwners = new Array<null>(8).fill(null);
  const planned = planOwners({
    placement: 'ring',
    topic: 't',
    owners: noOwners,
    live: ['1', '2', '3'],
    returning: new Set(),
  });
  assert.equal(
    noOwners.map((_, partition) => ring.ownerOf('t', partition)),
    planned.map(Number),
  );
  assert.is(ring.ownerOf('another', 0), null);
});

t.run();
