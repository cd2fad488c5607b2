/** The memory in which fetched batches are read and sent. */

import { ReadMemory } from '../../../../../../runtime/events/storage/segments/read-memory.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/read memory');

const CHUNK_BYTES = 100_000;

t('what an answer has borrowed belongs to nobody else until it is sent', () => {
  const [one, other, next] = [new ReadMemory(), new ReadMemory(), new ReadMemory()];
  const [first, second] = [one.take(CHUNK_BYTES), other.take(CHUNK_BYTES)];
  assert.is.not(first.buffer, second.buffer);
  one.free();
  const again = next.take(CHUNK_BYTES);
  assert.is(again.buffer, first.buffer);
  one.free();
  assert.is.not(next.take(CHUNK_BYTES).buffer, again.buffer, 'only the first call gives memory back');
});

t(
  'an answer borrows only what will be used again, so that a search through a damaged file does not keep all of it',
  () => {
    const memory = new ReadMemory();
    const chunks = Array.from({ length: 50 }, () => memory.take(CHUNK_BYTES));
    assert.is(chunks.filter(({ buffer }) => buffer.byteLength > CHUNK_BYTES).length, 8);
  },
);

t.run();
