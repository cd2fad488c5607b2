import { decodeJournal, encodeRecord } from '../../../../../core/events/log/journal-record.ts';
import { JuteWriter } from '../../../../../core/kit/jute-writer.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/log/journal-record');
const PLACE = { partition: 3, baseOffset: 2 ** 40, position: 77 };

function record(words: readonly string[], topic = 't'): Buffer {
  const pieces = words.map((word) => ({ ...PLACE, topic, size: word.length, word }));
  return Buffer.from(encodeRecord(new JuteWriter(), pieces, ({ word }, target) => target.write(word)));
}

function wordsIn(file: Buffer): readonly string[] {
  return decodeJournal(file).pieces.map(({ bytes }) => bytes.toString());
}

t('the bytes of a record never change: later releases replay them', () => {
  const stored = Buffer.from('0000001fa343f43c0000000174000000030000010000000000000000000000004d000000026162', 'hex');
  assert.is(record(['ab']).toString('hex'), stored.toString('hex'));
  assert.equal(
    decodeJournal(stored).pieces.map(({ bytes, ...place }) => ({ ...place, text: bytes.toString() })),
    [{ ...PLACE, topic: 't', text: 'ab' }],
  );
});

t('an unfinished last record is left out', () => {
  const [first, last] = [record(['a', 'b']), record(['c'.repeat(300)])];
  const whole = decodeJournal(Buffer.concat([first, last, Buffer.alloc(100)]));
  assert.equal([whole.pieces.length, whole.unreadAt], [3, []]);
  for (let size = 0; size < last.length; size++) {
    for (const zeros of [0, 1000]) {
      const file = Buffer.concat([first, last.subarray(0, size), Buffer.alloc(zeros)]);
      assert.equal(wordsIn(file), ['a', 'b'], `${size} bytes`);
    }
  }
});

t('a damaged record is named, and costs only itself unless its length is hit', () => {
  const [first, damaged] = [record(['a']), record(['b'])];
  damaged[damaged.length - 1] = 0;
  const file = Buffer.concat([first, damaged, record(['c'])]);
  assert.equal([wordsIn(file), decodeJournal(file).unreadAt], [['a', 'c'], [first.length]]);
  file[first.length] = 0x40;
  assert.equal([wordsIn(file), decodeJournal(file).unreadAt], [['a'], [first.length]]);
});

t('a piece cannot name a file outside of the topics', () => {
  assert.throws(() => decodeJournal(record(['a'], '../1')), /not a valid name for a topic/);
});

t.run();
