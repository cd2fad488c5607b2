import { createHook } from 'node:async_hooks';
import { appendFileSync, chmodSync, mkdirSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { UndecodedEvent } from '../../../../../core/events/envelope/envelope.ts';
import tail from '../../../../../plugins/generators/lines/file-tail.ts';
import { eventually } from '../../../../support/eventually.ts';
import { makeBench, makeGenerator } from '../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';
import { follow, type TailedBatch } from './followed-files.ts';

const generator = suite('plugins/generators/lines/file-tail');

const directory = makeTemporaryDirectory('file-tail');
generator.after(() => directory.remove());

let places = 0;

/** A directory of its own for each test. */
function place(): string {
  places += 1;
  const path = join(directory.path, String(places));
  mkdirSync(path);
  return path;
}

generator('follows a file from its end, also when it is renamed or emptied', async () => {
  const path = place();
  const file = join(path, 'app.log');
  writeFileSync(file, 'before\n');
  const tailing = await follow(path, { path: 'app.log' });
  await eventually(() => {
    appendFileSync(file, 'x\n');
    return tailing.lines.length > 0;
  });
  assert.not(tailing.lines.includes('before'));
  tailing.lines.length = 0;

  appendFileSync(file, 'one\nhal');
  await eventually(() => tailing.lines.includes('one'));
  renameSync(file, join(path, 'app.log.1'));
  appendFileSync(join(path, 'app.log.1'), 'f\nlate\n');
  writeFileSync(file, 'new file\n');
  await eventually(() => tailing.lines.includes('late') && tailing.lines.includes('new file'));
  const seen = tailing.lines.filter((line) => line !== 'x');
  assert.equal([...seen].sort(), ['half', 'late', 'new file', 'one']);
  assert.ok(seen.indexOf('half') < seen.indexOf('late'), seen.join());

  truncateSync(file, 0);
  await eventually(() => {
    // Shorter than before at some look: a writer that wrote as much again at once would not be noticed.
    appendFileSync(file, 'a\n');
    return tailing.lines.includes('a');
  });
  await tailing.stop();
});

generator('notices new lines and a rotation without polling', async () => {
  const path = place();
  const file = join(path, 'app.log');
  writeFileSync(file, 'one\n');
  const tailing = await follow(path, { path: 'app.log', from: 'start', pollMs: 3_600_000 });
  try {
    await tailing.until(1);
    appendFileSync(file, 'two\n');
    await tailing.until(2);
    renameSync(file, join(path, 'app.log.1'));
    writeFileSync(file, 'three\n');
    await tailing.until(3);
    assert.equal(tailing.lines, ['one', 'two', 'three']);
  } finally {
    await tailing.stop();
  }
});

generator('neither watches nor polls the files beside the one that it follows', async () => {
  const [path, neighbours] = [place(), 300];
  for (let index = 0; index < neighbours; index += 1) writeFileSync(join(path, `${index}.txt`), '');
  writeFileSync(join(path, 'app.log'), 'one\n');
  const resources: string[] = [];
  const countOf = (wanted: string) => resources.filter((type) => type === wanted).length;
  const hook = createHook({ init: (_id, type) => void resources.push(type) }).enable();
  const tailing = await follow(path, { path: 'app.log', from: 'start' });
  try {
    await tailing.until(1);
    assert.is(countOf('FSEVENTWRAP'), 1, 'only its directory');
    await tailing.untilWaiting();
    resources.length = 0;
    await tailing.untilWaiting();
    await tailing.untilWaiting();
    assert.ok(countOf('FSREQPROMISE') < neighbours);
  } finally {
    hook.disable();
    await tailing.stop();
  }
});

generator('finishes a file that has got an unrelated name while it was stopped', async () => {
  const path = place();
  writeFileSync(join(path, 'app.log'), 'one\n');
  const first = await follow(path, { path: 'app.log', from: 'start' });
  await first.until(1);
  const checkpoint = await first.stop();
  appendFileSync(join(path, 'app.log'), 'two\n');
  renameSync(join(path, 'app.log'), join(path, 'archive'));
  const second = await follow(path, { path: 'app.log' }, { checkpoint });
  await second.until(1);
  await second.stop();
  assert.equal([second.lines, second.warnings], [['two'], []]);
});

generator('reads a file in UTF-16, also from the middle, and one with a byte-order mark', async () => {
  const path = place();
  const file = join(path, 'app.log');
  writeFileSync(file, Buffer.from('\ufeffeins\r\nzwei\r\n', 'utf16le'));
  const first = await follow(path, { path: 'app.log', from: 'start' });
  await first.until(2);
  const checkpoint = await first.stop();
  appendFileSync(file, Buffer.from('drei\r\n', 'utf16le'));
  const second = await follow(path, { path: 'app.log' }, { checkpoint });
  await second.until(1);
  truncateSync(file, 0);
  appendFileSync(file, '\ufeff4\n');
  await second.until(2);
  await second.stop();
  assert.equal([...first.lines, ...second.lines], ['eins', 'zwei', 'drei', '4']);
});

generator(
  'reads the configured encoding, also from the middle, and recognises UTF-8 and UTF-16 by their marks',
  async () => {
    const path = place();
    const file = join(path, 'app.log');
    const options = { path: 'app.log', from: 'start', encoding: 'Latin1' };
    writeFileSync(file, Buffer.from('M\xfcnchen \x80\r\nZo', 'latin1'));
    const first = await follow(path, options);
    await first.until(1);
    const checkpoint = await first.stop();
    appendFileSync(file, Buffer.from('\xeb\n', 'latin1'));
    const second = await follow(path, options, { checkpoint });
    await second.until(1);
    truncateSync(file, 0);
    appendFileSync(file, '\ufeffKöln\n');
    await second.until(2);
    truncateSync(file, 0);
    appendFileSync(file, Buffer.from('\ufeffKöln 2\n', 'utf16le'));
    await second.until(3);
    await second.stop();
    assert.equal([...first.lines, ...second.lines], ['München €', 'Zoë', 'Köln', 'Köln 2']);
    assert.equal([...first.warnings, ...second.warnings], []);
    await assert.rejects(
      () => follow(path, { ...options, encoding: 'klingon' }),
      /a text encoding such as windows-1252/,
    );
  },
);

generator('refuses each line in another encoding once, with its place, and reads the lines around it', async () => {
  const path = place();
  const file = join(path, 'app.log');
  writeFileSync(file, Buffer.from('M\xfcnchen\nK\xc3\xb6ln \xef\xbf\xbd\nZo\xeb\n', 'latin1'));
  const first = await follow(path, { path: 'app.log', from: 'start' });
  await first.until(3);
  const checkpoint = await first.stop();
  appendFileSync(file, Buffer.from('Ende\nZo\xeb\n', 'latin1'));
  const second = await follow(path, { path: 'app.log', from: 'start' }, { checkpoint });
  await second.until(2);
  await second.stop();
  const refused = (text: string, start: number) =>
    new UndecodedEvent(
      { data_base64: Buffer.from(text, 'latin1').toString('base64') },
      `app.log, the line at byte ${start}: expected text in UTF-8, found another encoding: set encoding`,
    );
  assert.equal(
    [...first.lines, ...second.lines],
    [refused('München', 0), 'Köln \ufffd', refused('Zoë', 18), 'Ende', refused('Zoë', 27)],
  );
  assert.equal([...first.warnings, ...second.warnings], []);
});

generator('names the configured encoding for a line in another one, and zeros as a sign of UTF-16', async () => {
  const path = place();
  writeFileSync(join(path, 'sjis.log'), Buffer.from([0x83, 0x65, 0x0a, 0xff, 0x0a]));
  const named = await follow(path, { path: 'sjis.log', from: 'start', encoding: 'shift_jis' });
  await named.until(2);
  await named.stop();
  writeFileSync(join(path, 'mixed.log'), Buffer.concat([Buffer.from('one\n'), Buffer.from('two\n', 'utf16le')]));
  const mixed = await follow(path, { path: 'mixed.log', from: 'start' });
  await mixed.until(2);
  await mixed.stop();
  const reasons = [...named.lines, ...mixed.lines].map((line) => (line instanceof UndecodedEvent ? line.reason : line));
  assert.equal(reasons, [
    'テ',
    'sjis.log, the line at byte 3: expected text in shift_jis, found another encoding: correct the option encoding',
    'one',
    'mixed.log, the line at byte 4: expected text in UTF-8, found zeros, as in UTF-16 without a byte order mark: set encoding',
  ]);
});

generator('continues after the last published line, also in a file that was renamed meanwhile', async () => {
  const path = place();
  const file = join(path, 'app.log');
  writeFileSync(file, '1\n2\n3');
  const first = await follow(path, { path: 'app.log', from: 'start' });
  await first.until(2);
  const checkpoint = JSON.parse(JSON.stringify(await first.stop()));
  assert.equal(first.lines, ['1', '2']);

  appendFileSync(file, '3\n4\n');
  renameSync(file, join(path, 'app.log.1'));
  writeFileSync(file, '5\n');
  const second = await follow(path, { path: 'app.log', from: 'end' }, { checkpoint });
  await second.until(3);
  await second.stop();
  assert.equal([...second.lines].sort(), ['33', '4', '5']);
});

generator('follows every matching file of a directory, and new ones from their beginning', async () => {
  const path = place();
  writeFileSync(join(path, 'a.ndjson'), '{"n":1}\n');
  writeFileSync(join(path, 'a.txt'), 'no\n');
  const tailing = await follow(path, { path: '.', match: '\\.ndjson$', from: 'start', format: 'json' });
  await tailing.until(1);
  writeFileSync(join(path, 'b.ndjson'), '{"n":2}\n');
  await tailing.until(2);
  await tailing.stop();
  assert.equal(tailing.lines, [{ n: 1 }, { n: 2 }]);
});

generator('waits for a missing file', async () => {
  const path = place();
  const tailing = await follow(path, { path: 'later/app.log' });
  await tailing.untilWaiting();
  mkdirSync(join(path, 'later'));
  writeFileSync(join(path, 'later', 'app.log'), 'here\n');
  await tailing.until(1);
  await tailing.stop();
  assert.equal(tailing.lines, ['here']);
});

generator('waits for a missing directory, and reads all files that appear in it', async () => {
  const path = place();
  const tailing = await follow(path, { path: 'logs' });
  await tailing.untilWaiting();
  mkdirSync(join(path, 'logs'));
  writeFileSync(join(path, 'logs', 'app.log'), 'here\n');
  await tailing.until(1);
  await tailing.stop();
  assert.equal(tailing.lines, ['here']);
});

generator('is failing while its directory cannot be opened, and recovers', async () => {
  const path = place();
  writeFileSync(join(path, 'logs'), 'no directory');
  const tailing = await follow(path, { path: 'logs/app.log', from: 'start' });
  await eventually(() => tailing.states.length > 0);
  rmSync(join(path, 'logs'));
  mkdirSync(join(path, 'logs'));
  writeFileSync(join(path, 'logs', 'app.log'), 'here\n');
  await tailing.until(1);
  await tailing.stop();
  assert.equal(tailing.states, ['failing', 'ok']);
});

generator('is degraded while one of its files cannot be read, and still reads the others', async () => {
  const path = place();
  // Root reads everything.
  const isRoot = process.geteuid?.() === 0;
  for (const one of [directory.path, path]) chmodSync(one, 0o755);
  writeFileSync(join(path, 'secret.log'), 'later\n', { mode: 0o200 });
  writeFileSync(join(path, 'app.log'), 'at once\n');
  if (isRoot) process.seteuid?.(65_534);
  try {
    const tailing = await follow(path, { path: '.', from: 'start' });
    await tailing.until(1);
    await eventually(() => tailing.states.includes('degraded'));
    if (isRoot) process.seteuid?.(0);
    chmodSync(join(path, 'secret.log'), 0o644);
    await tailing.until(2);
    await tailing.stop();
    assert.equal(
      [tailing.lines, tailing.states],
      [
        ['at once', 'later'],
        ['degraded', 'ok'],
      ],
    );
  } finally {
    if (isRoot) process.seteuid?.(0);
  }
});

generator('warns if a file of its checkpoint is gone', async () => {
  const path = place();
  const tailing = await follow(path, { path: 'app.log' }, { checkpoint: { '1:2:3': 4 } });
  await eventually(() => tailing.warnings.some((line) => /gone from/.test(line)));
  await tailing.stop();
});

generator(
  'a line that is not JSON becomes a dead letter with the line in it, and later lines become events',
  async () => {
    const path = place();
    writeFileSync(join(path, 'x.log'), '{"k":"a"}\n{oops\n\n{"k":"b"}\n');
    const bench = makeBench(path);
    const options = { path: 'x.log', from: 'start', format: 'json', key: 'data.k' };
    const source = (await makeGenerator(tail, options, bench)) as AsyncIterable<TailedBatch>;
    const batches = source[Symbol.asyncIterator]();
    const { value } = await batches.next();
    assert.equal(value.events, [
      { type: 'line', data: { k: 'a' }, partitionkey: 'a' },
      new UndecodedEvent('{oops', 'the line is not JSON: column 2: expected a name in double quotes or }, found oops'),
      { type: 'line', data: { k: 'b' }, partitionkey: 'b' },
    ]);
    await batches.return?.(undefined);
  },
);

generator.run();
