import { LineSplitter } from '../../../../../runtime/kit/admin/line-splitter.ts';
import { assert, suite } from '../../../../support/suite.ts';

const splitting = suite('admin/line-splitter');

const TEXT = Buffer.from('one\ntwo\r\n\nvier: \u00fc\u{1f40d}\nrest');

splitting('the lines do not depend on how the bytes are split, even within a character', () => {
  for (let size = 1; size <= TEXT.length; size++) {
    const splitter = new LineSplitter(64);
    const lines: string[] = [];
    for (let at = 0; at < TEXT.length; at += size) lines.push(...splitter.push(TEXT.subarray(at, at + size)));
    assert.equal(lines, ['one', 'two', '', 'vier: \u00fc\u{1f40d}'], `pieces of ${size} bytes`);
    assert.equal([...splitter.push(Buffer.from('\n'))], ['rest']);
  }
});

splitting('a line can have bytesMax bytes and not one more, even before its end has arrived', () => {
  const exact = new LineSplitter(4);
  assert.equal([...exact.push(Buffer.from('abcd\n'))], ['abcd']);
  const seen: string[] = [];
  const readOn = (): void => {
    for (const line of exact.push(Buffer.from('ab\nabcde'))) seen.push(line);
  };
  assert.throws(readOn, /the line is longer than 4 bytes/);
  assert.equal(seen, ['ab'], 'the lines before it were read');
});

splitting('invalid UTF-8 is an error, not a replacement character', () => {
  assert.throws(() => [...new LineSplitter(64).push(Buffer.from([0xc3, 0x28, 0x0a]))], /not valid/);
});

splitting.run();
