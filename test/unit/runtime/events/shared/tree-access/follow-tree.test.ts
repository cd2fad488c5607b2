import { COMMIT_BYTES_MAX, CommitBuffer } from '../../../../../../runtime/events/shared/tree-access/follow-tree.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('events/tree-access/follow-tree');

const commit = (zxid: number, bytes: number) => {
  return {
    zxid,
    timeMs: 0,
    changes: [{ type: 'changed', path: '/a', data: new Uint8Array(bytes), version: 1 }],
  } as const;
};

t('the commit that reaches the byte limit is kept and fills the buffer, which then accepts no more', () => {
  const buffer = new CommitBuffer();
  buffer.push(commit(1, 10));
  assert.not.ok(buffer.isFull);
  buffer.push(commit(2, COMMIT_BYTES_MAX));
  buffer.push(commit(3, 10));
  assert.ok(buffer.isFull);
  assert.equal(
    buffer.take().map(({ zxid }) => zxid),
    [1, 2],
  );
  buffer.push(commit(4, 10));
  assert.ok(buffer.isEmpty && buffer.isFull, 'later commits are requested again, so none is missing');
});

t('reading commits frees their bytes', () => {
  const buffer = new CommitBuffer();
  for (let zxid = 1; zxid <= 3; zxid += 1) {
    buffer.push(commit(zxid, COMMIT_BYTES_MAX / 2));
    assert.not.ok(buffer.isFull);
    buffer.take();
  }
});

t.run();
