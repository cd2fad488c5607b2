import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { OverflowBuffer } from '../../../../../core/events/scheduling/overflow.ts';
import { assert, suite } from '../../../../support/suite.ts';

const overflow = suite('core/events/scheduling/overflow');

function batch(ids: readonly number[], checkpoint?: unknown) {
  const events = ids.map((id): CloudEvent => ({ specversion: '1.0', id: String(id), source: '/t', type: 't' }));
  return { events, checkpoint };
}

function drain(buffer: OverflowBuffer): readonly unknown[] {
  const seen: unknown[] = [];
  for (let next = buffer.take(); next !== null; next = buffer.take()) {
    seen.push([next.events.map(({ id }) => Number(id)), next.checkpoint]);
  }
  return seen;
}

overflow('below its limit the buffer passes everything on, in order, with checkpoints', () => {
  const buffer = new OverflowBuffer({ capacity: 4, policy: 'drop-newest' });
  buffer.offer(batch([1, 2], 'two'));
  buffer.offer(batch([3]));
  assert.is(buffer.size, 3);
  assert.equal(drain(buffer), [
    [[1, 2], 'two'],
    [[3], undefined],
  ]);
  assert.equal([buffer.size, buffer.dropped, buffer.isEmpty], [0, 0, true]);
});

overflow('drop-newest keeps the waiting events, drop-oldest the new ones; both count what they drop', () => {
  const newest = new OverflowBuffer({ capacity: 3, policy: 'drop-newest' });
  const oldest = new OverflowBuffer({ capacity: 3, policy: 'drop-oldest' });
  for (const buffer of [newest, oldest]) {
    buffer.offer(batch([1, 2], 'two'));
    buffer.offer(batch([3, 4, 5], 'five'));
    buffer.offer(batch([6], 'six'));
    assert.equal([buffer.size, buffer.dropped], [3, 3]);
  }
  assert.equal(drain(newest), [
    [[1, 2], 'two'],
    [[3], 'six'],
  ]);
  assert.equal(drain(oldest), [
    [[4, 5], 'five'],
    [[6], 'six'],
  ]);
});

overflow('a batch larger than the buffer is reduced to what fits', () => {
  const oldest = new OverflowBuffer({ capacity: 2, policy: 'drop-oldest' });
  oldest.offer(batch([0], 'zero'));
  oldest.offer(batch([1, 2, 3], undefined));
  assert.equal([oldest.dropped, drain(oldest)], [2, [[[2, 3], 'zero']]]);
});

overflow('fail accepts nothing of a batch that does not fit', () => {
  const buffer = new OverflowBuffer({ capacity: 2, policy: 'fail' });
  assert.ok(buffer.offer(batch([1])));
  assert.not(buffer.offer(batch([2, 3])));
  assert.equal(drain(buffer), [[[1], undefined]]);
});

overflow('checkpoints without events do not accumulate', () => {
  const buffer = new OverflowBuffer({ capacity: 2, policy: 'drop-newest' });
  for (let place = 1; place <= 1000; place += 1) buffer.offer(batch([], place));
  assert.equal(drain(buffer), [[[], 1000]]);
});

overflow('large events overflow by their bytes, and one that exceeds them all still waits alone', () => {
  const large = (ids: readonly number[], bytes: number) => {
    const events = batch(ids).events.map((event) => ({ ...event, data: 'x'.repeat(bytes) }));
    return { events, checkpoint: ids.at(-1) };
  };
  const bufferOf = (policy: 'drop-newest' | 'drop-oldest' | 'fail') =>
    new OverflowBuffer({ capacity: 100, capacityBytes: 25_000, policy });
  for (const [policy, kept] of [
    ['drop-newest', [1, 2]],
    ['drop-oldest', [3, 4]],
  ] as const) {
    const buffer = bufferOf(policy);
    buffer.offer(large([1, 2, 3, 4], 10_000));
    assert.equal([drain(buffer), buffer.dropped], [[[kept, 4]], 2]);
    buffer.offer(large([5], 50_000));
    assert.equal(drain(buffer), [[[5], 5]]);
  }
  const failing = bufferOf('fail');
  assert.equal([failing.offer(large([1, 2], 10_000)), failing.offer(large([3], 10_000))], [true, false]);
});

overflow.run();
