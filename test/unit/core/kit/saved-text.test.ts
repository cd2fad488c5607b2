import { createRequire } from 'node:module';
import { asUtf8 } from '../../../../core/hooks/text-stream.ts';
import { decodeText, isEncoding } from '../../../../core/kit/saved-text.ts';
import { assert, suite } from '../../../support/suite.ts';

const saved = suite('core/saved-text');

const TEXT = 'Zoë 🙂\r\n2';

function encoded(text: string): Readonly<Record<string, Buffer>> {
  const little = Buffer.from(`\ufeff${text}`, 'utf16le');
  const big = Buffer.from(little).swap16();
  return {
    plain: Buffer.from(text),
    marked: Buffer.from(`\ufeff${text}`),
    little,
    big,
  };
}

async function read(chunks: readonly Uint8Array[], encoding?: string): Promise<string> {
  const parts: Uint8Array[] = [];
  for await (const part of asUtf8(
    (async function* () {
      yield* chunks;
    })(),
    encoding,
  ))
    parts.push(part);
  return Buffer.concat(parts).toString();
}

saved('only a legacy encoding loads the library of decoders', () => {
  const isLoaded = () => Object.keys(createRequire(import.meta.url).cache).some((path) => path.includes('@exodus'));
  for (const bytes of Object.values(encoded(TEXT))) decodeText(bytes, 'UTF-8');
  assert.not(isLoaded());
  decodeText(Buffer.from('a'), 'latin1');
  assert.ok(isLoaded());
});

saved('text is the same however it was saved, whole or in any two pieces', async () => {
  for (const text of [TEXT, '1', '']) {
    for (const [name, bytes] of Object.entries(encoded(text))) {
      assert.is(decodeText(bytes), text, name);
      for (let cut = 0; cut <= bytes.length; cut += 1)
        assert.is(await read([bytes.subarray(0, cut), bytes.subarray(cut)]), text, `${name}, cut at ${cut}`);
    }
  }
});

saved('a typed character is there before the next one comes', async () => {
  const pieces = asUtf8(
    (async function* () {
      yield Buffer.from('1\n');
      await new Promise(() => {});
    })(),
  );
  assert.is(Buffer.from((await pieces.next()).value ?? []).toString(), '1\n');
});

saved('marks in the middle of joined files are taken off', () => {
  assert.is(decodeText(Buffer.from('\ufeffa\n\ufeffb \ufeff\n')), 'a\nb \ufeff\n');
});

saved('bytes that are no such text are refused with their line, not replaced', () => {
  for (const [bytes, line] of [
    [Buffer.from('Zoë', 'latin1'), 1],
    [Buffer.from('a\n\nZoë\nb', 'latin1'), 3],
    [Buffer.from('ÿ is the last letter, in a code page', 'latin1'), 1],
    [Buffer.concat([Buffer.from('first\n'), Buffer.of(0xe2, 0x82)]), 2],
  ] as const)
    assert.throws(
      () => decodeText(bytes),
      new RegExp(`expected text in UTF-8, found another encoding in line ${line}: save it as UTF-8`),
    );
  assert.is(decodeText(Buffer.from('\ufffd is a character')), '\ufffd is a character');
});

saved('UTF-16 without a mark is not guessed: it is refused with that cause, and read when it is named', async () => {
  const little = Buffer.from(TEXT, 'utf16le');
  for (const bytes of [little, Buffer.from(little).swap16(), Buffer.from('ascii', 'utf16le')])
    assert.throws(() => decodeText(bytes), /found zeros, as in UTF-16 without a byte order mark, in line 1/);
  assert.is(decodeText(little, 'utf-16le'), TEXT);
  assert.is(await read([little.subarray(0, 3), little.subarray(3)], 'utf-16le'), TEXT);
});

saved('another encoding is read when it is named, unless a mark says more', async () => {
  assert.is(decodeText(Buffer.from('Zo\xeb, 5 \x80, \x93so\x94', 'latin1'), 'windows-1252'), 'Zoë, 5 €, “so”');
  assert.is(decodeText(Buffer.from([0x8f, 0xf0]), 'windows-1251'), 'Џр');
  assert.is(decodeText(Buffer.from([0x83, 0x65]), 'shift_jis'), 'テ');
  assert.is(decodeText(Buffer.from('\ufeffZoë'), 'windows-1252'), 'Zoë');
  assert.throws(
    () => decodeText(Buffer.from('a\nZoë', 'latin1'), 'shift_jis'),
    /expected text in SHIFT_JIS, found another encoding in line 2:/,
  );
  assert.equal(['cp1252', 'latin1', 'klingon'].map(isEncoding), [true, true, false]);
});

saved("pairs of bytes that Node.js's own decoder misreads are read by the standard", () => {
  assert.is(decodeText(Buffer.from('8141', 'hex'), 'euc-kr'), '갂');
  assert.is(decodeText(Buffer.from('8862', 'hex'), 'big5'), '\u00ca\u0304');
});

saved.run();
