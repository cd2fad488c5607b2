/** How the `kafka` propagator joins the publishes that wait for a partition. The broker is a script that checks sequence numbers. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { type KafkaCluster, KafkaRefusal } from '../../../../plugins/propagators/kafka/cluster.ts';
import type { PartitionedRecord } from '../../../../plugins/propagators/kafka/partitioned-record.ts';
import type { Sender } from '../../../../plugins/propagators/kafka/produce-requests.ts';
import { IdempotentProducer, KafkaWriter } from '../../../../plugins/propagators/kafka/producer.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/propagators/kafka: producer');
const NEVER = new AbortController().signal;
const idsOf = (count: number) => Array.from({ length: count }, (_, at) => String(at));

/** An error code, or `lost` for a batch that is stored without a response. */
type Outcome = number | 'lost';

function begin(respond: (ids: readonly string[]) => Outcome | Promise<Outcome> = () => 0, eventBytesMax = 1 << 20) {
  const requests: string[][] = [];
  const stored: string[] = [];
  const sequences = new Map<bigint, number>();
  let producerId = 0n;
  const cluster = {
    topic: 't',
    context: { clock: { now: () => 1 } },
    layout: async () => ({ partitions: [{ leader: 1 }] }),
    async withRetries(_: string, act: () => Promise<unknown>, { signal }: { signal: AbortSignal }) {
      for (;;) {
        signal.throwIfAborted();
        try {
          return await act();
        } catch (error) {
          if (error instanceof KafkaRefusal) throw error;
        }
      }
    },
    async call(name: string, _: number, [, , records, sender]: [number, number, PartitionedRecord[], Sender]) {
      if (name === 'InitProducerId') return { producerId: producerId++, producerEpoch: 0 };
      const ids = records.map(({ event }) => event?.id ?? '');
      requests.push(ids);
      const [errorCode, sequence] = [await respond(ids), sender.sequences.get('t:0') ?? 0];
      if ((errorCode === 0 || errorCode === 'lost') && sequence === (sequences.get(sender.producerId) ?? 0)) {
        sequences.set(sender.producerId, sequence + ids.length);
        stored.push(...ids);
      }
      if (errorCode === 'lost') throw new Error('no response');
      return { responses: [{ partitionResponses: [{ index: 0, errorCode, baseOffset: 0n }] }] };
    },
  } as unknown as KafkaCluster;
  const producer = new IdempotentProducer(cluster, new KafkaWriter(cluster, { compression: 'none', eventBytesMax }));
  const publish = async (id: string, signal = NEVER): Promise<string> => {
    const { written } = await producer.enqueue([{ specversion: '1.0', id, source: '/t', type: 't' }], signal);
    return await written.then(
      () => 'ok',
      ({ message, refused = [] }) => `${refused.map((one: CloudEvent) => one.id)}: ${message}`,
    );
  };
  return { requests, stored, publish };
}

t('1,500 concurrent publishes take at most two requests, and keep their order', async () => {
  const { requests, stored, publish } = begin();
  await Promise.all(idsOf(1500).map((id) => publish(id)));
  assert.equal(stored, idsOf(1500));
  assert.ok(requests.length <= 2, `${requests.length} requests`);
});

t('a batch keeps its size limit, and no publish waits for the batches after its own', async () => {
  const { requests, stored, publish } = begin(undefined, 1000);
  const sent = await Promise.all(idsOf(50).map((id) => publish(id).then(() => requests.at(-1)?.includes(id))));
  assert.equal([stored, sent.every(Boolean)], [idsOf(50), true]);
  assert.is(Math.max(...requests.map(({ length }) => length)), 6, 'each record has about 160 bytes');
});

for (const failure of ['lost', KafkaErrorCode.outOfOrderSequenceNumber] as const)
  t(`a batch is sent again unchanged, and later publishes follow it (${failure})`, async () => {
    let later: Promise<unknown> | undefined;
    const { requests, stored, publish } = begin(async () => {
      if (later !== undefined) return 0;
      later = Promise.all([publish('c'), publish('d')]);
      await nextTurn();
      return failure;
    });
    await Promise.all([publish('a'), publish('b')]);
    await later;
    assert.equal([requests.join(' '), stored.join()], ['a,b a,b c,d', 'a,b,c,d']);
  });

t('a refused record fails only its own publish, with its own cause', async () => {
  const { stored, publish } = begin((ids) =>
    ids.includes('big') ? KafkaErrorCode.messageTooLarge : ids.includes('bad') ? KafkaErrorCode.invalidRecord : 0,
  );
  const outcomes = await Promise.all(['a', 'big', 'b', 'bad', 'c'].map((id) => publish(id)));
  assert.match(outcomes.join('\n'), /^ok\nbig: .*MESSAGE_TOO_LARGE.*\nok\nbad: .*INVALID_RECORD.*\nok$/);
  assert.equal(stored, ['a', 'b', 'c']);
});

t('an abort fails only the unwritten publishes of its signal', async () => {
  const own = new AbortController();
  const { stored, publish } = begin((ids) => {
    if (ids.length > 1) return KafkaErrorCode.messageTooLarge;
    if (ids[0] === 'b') own.abort(new Error('aborted'));
    return 0;
  });
  const outcomes = await Promise.all([publish('a'), publish('b', own.signal), publish('c', own.signal), publish('d')]);
  assert.equal(outcomes, ['ok', 'ok', ': aborted', 'ok']);
  assert.equal(stored, ['a', 'b', 'd']);
});

t.run();
