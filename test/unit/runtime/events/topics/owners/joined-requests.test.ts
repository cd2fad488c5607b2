import { JoinedRequests } from '../../../../../../runtime/events/topics/owners/joined-requests.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/owners/joined-requests');

/** An owner that gives each batch the next offset; it notes what came in one request. */
function begin() {
  const requests: string[] = [];
  let offset = 0;
  const joined = new JoinedRequests(async (name, partitionData: readonly { index: number; records: Buffer }[]) => {
    requests.push(`${name} ${partitionData.map(({ index, records }) => `${index}:${records.length}`).join(' ')}`);
    if (name === 'gone') throw new Error('the owner is gone');
    return partitionData.map(() => ({ errorCode: 0, baseOffset: offset++, errorMessage: null }));
  });
  const writer = {
    append: (topic: string, index: number, records: Buffer) => joined.add(topic, { index, records }, records.length),
    flush: () => joined.flush(),
  };
  return { writer, requests };
}

t('batches of one turn leave in one request for each topic, and each gets its own answer', async () => {
  const { writer, requests } = begin();
  const [first, other, second] = await Promise.all([
    writer.append('a', 2, Buffer.alloc(5)),
    writer.append('b', 0, Buffer.alloc(6)),
    writer.append('a', 1, Buffer.alloc(7)),
  ]);
  assert.equal(requests, ['a 2:5 1:7', 'b 0:6']);
  assert.equal([first.baseOffset, second.baseOffset, other.baseOffset], [0, 1, 2]);
  await writer.append('a', 2, Buffer.alloc(8));
  assert.is(requests.at(-1), 'a 2:8');
});

t('what is flushed, or large, leaves before the turn ends', async () => {
  const { writer, requests } = begin();
  const answers = [writer.append('a', 0, Buffer.alloc(1))];
  writer.flush();
  assert.equal(requests, ['a 0:1']);
  answers.push(writer.append('a', 1, Buffer.alloc(2)), writer.append('a', 0, Buffer.alloc(1 << 20)));
  assert.equal(requests, ['a 0:1', `a 1:2 0:${1 << 20}`]);
  await Promise.all(answers);
  assert.is(requests.length, 2);
});

t('a request that fails rejects all of its batches, and no others', async () => {
  const { writer } = begin();
  const outcomes = await Promise.allSettled(
    ['gone', 'a', 'gone'].map((topic, index) => writer.append(topic, index, Buffer.alloc(1))),
  );
  assert.equal(
    outcomes.map(({ status }) => status),
    ['rejected', 'fulfilled', 'rejected'],
  );
});

t.run();
