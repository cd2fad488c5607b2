import { setImmediate as nextTurn } from 'node:timers/promises';
import { apis } from '../../../../../core/events/kafka/apis.ts';
import { decodeRequest, encodeResponse } from '../../../../../core/events/kafka/frames.ts';
import { gated } from '../../../../../runtime/events/broker/transaction-gate.ts';
import type { ServeRequest } from '../../../../../runtime/events/shared/api-handlers.ts';
import { batch } from '../../../../support/partition-records.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/events/kafka-api/transaction-gate');
const STAMP = { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true };

t('no request of a connection overtakes one that waits for the coordinator; other connections go on', async () => {
  const answers: (() => void)[] = [];
  const ask: ServeRequest = async ({ header, bytes, end }) => {
    const { transactions } = decodeRequest(apis.addPartitionsToTxn, header.version, bytes, header.bodyAt, end);
    await new Promise<void>((resolve) => answers.push(resolve));
    const resultsByTransaction = transactions.map(({ transactionalId }) => ({
      transactionalId,
      topicResults: [{ name: 't', resultsByPartition: [{ partitionIndex: 0, partitionErrorCode: 0 }] }],
    }));
    return encodeResponse(apis.addPartitionsToTxn, header, { resultsByTransaction });
  };
  const appended: (string | null)[] = [];
  const produce = gated(
    ({ transactionalId }) => {
      appended.push(transactionalId);
      // The sync takes its time, and holds nobody up.
      return new Promise(() => undefined);
    },
    { ask, isClosed: ({ partition }) => partition === 0 },
  );
  const connect = () => {
    const place = { principal: null, clientHost: '', broker: 1, brokerHost: '' };
    const call = { version: 9, context: { ...place, clientId: 'c', signal: new AbortController().signal } };
    return (transactionalId: string, ...partitions: number[]) => {
      const partitionData = partitions.map((index) => ({ index, records: batch(['x'], STAMP) }));
      const topicData = [{ name: 't', topicId: '', partitionData }];
      void produce({ transactionalId, acks: -1, timeoutMs: 0, topicData }, call);
    };
  };
  const [one, other] = [connect(), connect()];
  one('joins', 0, 1);
  one('follows', 1);
  other('elsewhere', 1);
  await nextTurn();
  assert.equal(appended, ['elsewhere']);
  answers.shift()?.();
  await nextTurn();
  one('later', 1);
  assert.equal(appended, ['elsewhere', 'joins', 'follows', 'later']);
});

t.run();
