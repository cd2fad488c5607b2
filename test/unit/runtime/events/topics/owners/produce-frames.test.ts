import { decodeResponse, encodeRequestParts, encodeResponse } from '../../../../../../core/events/kafka/frames.ts';
import { produce } from '../../../../../../core/events/kafka/messages/partitions.ts';
import { JuteWriter } from '../../../../../../core/kit/jute-writer.ts';
import {
  type ProduceAnswer,
  readProduced,
  PRODUCE_VERSION as version,
  writeProduce,
} from '../../../../../../runtime/events/topics/owners/produce-frames.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/owners/produce-frames');
/** Around the sizes at which a length takes another byte. */
const SIZES = [1, 2, 125, 126, 127, 128, 249];
const CASES = SIZES.flatMap((chars) => SIZES.map((count) => ({ name: 't'.repeat(chars), count })));

t("a request has the bytes of Kafka's table", () => {
  for (const { name, count } of CASES) {
    const sizeOf = (index: number): number => (index < 4 ? 16_381 + index : index);
    const batches = Array.from({ length: count }, (_, index) => ({
      index,
      records: Buffer.alloc(sizeOf(index), index),
    }));
    const body = { acks: -1, timeoutMs: 0, topicData: [{ name, partitionData: batches }] };
    const writer = new JuteWriter();
    writeProduce(writer, 77, name, batches);
    const expected = Buffer.concat(encodeRequestParts(produce, { version, correlationId: 77, clientId: '' }, body));
    assert.ok(writer.view().equals(expected), `${name.length} characters, ${count} batches`);
  }
});

t('a response reads as by the table, with and without errors', () => {
  const usedOf = ({ errorCode, baseOffset, logAppendTimeMs, errorMessage }: ProduceAnswer) => [
    errorCode,
    baseOffset,
    logAppendTimeMs,
    errorMessage,
  ];
  const oddOnes = [
    {},
    { errorCode: 6, baseOffset: -1 },
    { errorCode: 19, errorMessage: 'full' },
    { logAppendTimeMs: 2 ** 41 },
  ];
  for (const { name, count } of CASES)
    for (const odd of oddOnes) {
      const partitionResponses = Array.from({ length: count }, (_, index) => ({
        ...{ index, errorCode: 0, baseOffset: 2 ** 33 + index, logStartOffset: 5 },
        ...(index === count >> 1 && odd),
      }));
      const response = encodeResponse(
        produce,
        { version, correlationId: 77 },
        { responses: [{ name, partitionResponses }] },
      );
      const expected = decodeResponse(produce, version, response, 0).body.responses[0]?.partitionResponses ?? [];
      const framed = Buffer.concat([Buffer.alloc(3), response, Buffer.alloc(3)]);
      assert.equal(readProduced(framed, 3, 3 + response.length).map(usedOf), expected.map(usedOf));
    }
});

t.run();
