import { type Line, LineSplitter } from '../../../../../plugins/generators/lines/line-splitter.ts';
import { assert, suite } from '../../../../support/suite.ts';

const splitter = suite('plugins/generators/lines/line-splitter');

const STREAM = Buffer.from('eins\nzwei äöü 🙂\r\n\nvier\r\nfünf');

function textOf(line: Line): string | null {
  return 'text' in line ? line.text : null;
}

splitter('finds the same lines and positions however the stream is cut into chunks', () => {
  const whole = new LineSplitter({ lineBytesMax: 100, position: 7 });
  const expected = whole.push(STREAM);
  assert.equal(expected.map(textOf), ['eins', 'zwei äöü 🙂', '', 'vier']);
  for (const { end } of expected) assert.is(STREAM[end - 7 - 1], 0x0a);
  for (let first = 0; first <= STREAM.length; first += 1) {
    for (let second = first; second <= STREAM.length; second += 1) {
      const cut = new LineSplitter({ lineBytesMax: 100, position: 7 });
      const parts = [STREAM.subarray(0, first), STREAM.subarray(first, second), STREAM.subarray(second)];
      assert.equal(
        parts.flatMap((part) => cut.push(part)),
        expected,
      );
      assert.equal(cut.end(), { text: 'fünf', end: 7 + STREAM.length });
    }
  }
});

splitter('a carriage return alone does not end a line: progress bars write it', () => {
  const lines = new LineSplitter({ lineBytesMax: 100 }).push(Buffer.from('10 %\r100 %\r\ndone\n'));
  assert.equal(
    lines.map((line) => 'text' in line && line.text),
    ['10 %\r100 %', 'done'],
  );
});

splitter('reads UTF-16, removes byte-order marks, and ignores line feeds across two characters', () => {
  const text = '\ufeffeins\r\n\u0a0a\u000a\u0100\u0a01\nEnde';
  const little = Buffer.from(text, 'utf16le');
  for (const [encoding, stream] of [
    ['utf-16le', little],
    ['utf-16be', Buffer.from(little).swap16()],
  ] as const) {
    const splitter16 = new LineSplitter({ lineBytesMax: 100, encoding });
    assert.equal(splitter16.push(stream), [
      { text: 'eins', end: 14 },
      { text: '\u0a0a', end: 18 },
      { text: '\u0100\u0a01', end: 24 },
    ]);
    assert.equal(splitter16.end(), { text: 'Ende', end: 32 });
  }
});

splitter('keeps only the beginning of a line that is too long, and continues after it', () => {
  const long = new LineSplitter({ lineBytesMax: 4 });
  const lines = [
    ...long.push(Buffer.from('abcd\nabc')),
    ...long.push(Buffer.from('de')),
    ...long.push(Buffer.from('f\nok\n')),
  ];
  assert.equal(lines, [
    { text: 'abcd', end: 5 },
    { bytes: Buffer.from('abcd'), excessiveBytes: 6, start: 5, end: 12 },
    { text: 'ok', end: 15 },
  ]);
});

splitter('keeps the bytes of a line in another encoding, with its position, and reads the others', () => {
  const mixed = new LineSplitter({ lineBytesMax: 100, position: 10 });
  const lines = mixed.push(Buffer.from('ok\nZo\xeb\r\n\xef\xbf\xbd is a character\na\0b\0\nok\n', 'latin1'));
  assert.equal(lines, [
    { text: 'ok', end: 13 },
    { bytes: Buffer.from('Zo\xeb\r', 'latin1'), start: 13, end: 18 },
    { text: '\ufffd is a character', end: 37 },
    { bytes: Buffer.from('a\0b\0'), start: 37, end: 42 },
    { text: 'ok', end: 45 },
  ]);
  mixed.push(Buffer.from('Zo\xeb', 'latin1'));
  assert.equal(mixed.end(), { bytes: Buffer.from('Zo\xeb', 'latin1'), start: 45, end: 48 });
  const shiftJis = new LineSplitter({ lineBytesMax: 100, encoding: 'shift_jis' });
  assert.equal(shiftJis.push(Buffer.from([0x83, 0x65, 0x0a, 0x83, 0x0a, 0x83, 0x65, 0x0a])), [
    { text: 'テ', end: 3 },
    { bytes: Buffer.of(0x83), start: 3, end: 5 },
    { text: 'テ', end: 8 },
  ]);
});

splitter('has nothing left at the end of a stream that ends with a line feed', () => {
  const ended = new LineSplitter({ lineBytesMax: 10 });
  ended.push(Buffer.from('a\n'));
  assert.is(ended.end(), null);
});

splitter.run();
