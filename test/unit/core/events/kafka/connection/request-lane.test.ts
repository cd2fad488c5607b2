/** Which requests of a connection may overlap, the order of their answers, and the frames in which they leave. */

import { describeGreeting } from '../../../../../../core/events/kafka/connection/api-versions.ts';
import { AnswerFrames, RequestLane } from '../../../../../../core/events/kafka/connection/request-lane.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('kafka/request lane');

const PRODUCE = 0;
const FETCH = 1;

t('one request at a time, but any number of Produce requests behind each other', () => {
  const lane = new RequestLane<string>();
  const sent: string[] = [];
  const send = (answer: string): void => void sent.push(answer);
  const fetch = lane.start(FETCH, 10);
  assert.equal([lane.mayStart(FETCH), lane.mayStart(PRODUCE)], [false, false]);
  lane.settle(fetch, 'fetch', send);
  assert.ok(lane.isIdle);
  const produces = [1, 2, 3].map(() => {
    assert.ok(lane.mayStart(PRODUCE));
    return lane.start(PRODUCE, 10);
  });
  assert.not.ok(lane.mayStart(FETCH));
  // The second wants no answer, and the third is ready before the first.
  produces.slice(1).forEach((produce, index) => {
    lane.settle(produce, index === 0 ? null : 'third', send);
  });
  assert.equal(sent, ['fetch']);
  const [first] = produces;
  assert.ok(first);
  lane.settle(first, 'first', send);
  assert.equal(sent, ['fetch', 'first', 'third']);
  assert.ok(lane.mayStart(FETCH));
});

t('a producer that is far ahead waits', () => {
  const lane = new RequestLane<string>();
  lane.start(PRODUCE, 100 << 20);
  assert.not.ok(lane.mayStart(PRODUCE));
  const many = new RequestLane<string>();
  for (let count = 0; count < 100; count += 1) many.start(PRODUCE, 1);
  assert.not.ok(many.mayStart(PRODUCE));
});

t('small answers are joined, large ones keep their memory, all in order', () => {
  const frames = new AnswerFrames();
  const large = Buffer.alloc(100_000, 7);
  for (const answer of [Buffer.from('a'), Buffer.from('bc'), large, Buffer.from('d')]) frames.add(answer);
  assert.is(frames.bytes, 4 * 4 + 4 + large.length);
  const parts = frames.take();
  assert.is(parts[1], large);
  assert.is(
    Buffer.concat(parts).toString('latin1').replaceAll('\x07', ''),
    '\0\0\0\x01a\0\0\0\x02bc\0\x01\x86\xa0\0\0\0\x01d',
  );
  assert.equal([frames.bytes, frames.take()], [0, []]);
});

t('of an answer in many parts, the small ones are joined', () => {
  const frames = new AnswerFrames();
  const large = Buffer.alloc(100_000, 7);
  const small = Array.from({ length: 1000 }, () => Buffer.alloc(100, 1));
  frames.add({ parts: [...small, large, ...small], onSent: () => undefined });
  const parts = frames.take();
  assert.equal(
    parts.map(({ length }) => length),
    [4 + 100_000, 100_000, 100_000],
  );
  assert.is(parts[1], large);
  assert.is(parts[0]?.readInt32BE(), 300_000);
});

t('clients of other protocols are recognised by what they send first', () => {
  assert.match(describeGreeting(Buffer.from('160301', 'hex').readUIntBE(0, 3) << 8) ?? '', /speaks TLS/);
  assert.match(describeGreeting(Buffer.from('GET ').readInt32BE()) ?? '', /speaks HTTP/);
  assert.is(describeGreeting(-1), null);
});

t.run();
