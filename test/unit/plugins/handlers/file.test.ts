import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { recordOf } from '../../../../core/events/envelope/plain-record.ts';
import { UnavailableError } from '../../../../core/events/results/failure.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import sink from '../../../../plugins/handlers/file.ts';
import { makeBench, makeHandler } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const handler = suite('plugins/handlers/file-sink');

const directory = makeTemporaryDirectory('file-sink');
handler.after(() => directory.remove());

async function write(hook: Handler, ...data: readonly unknown[]): Promise<void> {
  const events = data.map((datum, index): CloudEvent => {
    return { specversion: '1.0', id: String(index), source: '/s', type: 't', data: datum };
  });
  const { signal } = new AbortController();
  const deliveries = events.map((event, offset) => ({
    topic: 't',
    partition: 0,
    offset,
    key: null,
    event,
    attempt: 1,
    record: recordOf(event),
    signal,
    replyLater: () => null,
  }));
  await hook.handleBatch?.(events, deliveries);
}

const at = (name: string): string => join(directory.path, name);
const text = (name: string): string => readFileSync(at(name), 'utf8');

handler('appends one line of JSON for each event, in order, and creates missing folders', async () => {
  const hook = await makeHandler(sink, { file: 'new/out.ndjson', part: 'data' }, makeBench(directory.path));
  await write(hook, { n: 1 }, 'zwei\n', undefined);
  await write(hook, 3);
  await hook.close?.();
  assert.is(text('new/out.ndjson'), '{"n":1}\n"zwei\\n"\nnull\n3\n');
});

handler('an event whose data lacks the part fails for good, and writes nothing', async () => {
  const hook = await makeHandler(sink, { file: 'parts', part: 'data.total' }, makeBench(directory.path));
  await write(hook, { total: null }, undefined);
  await assert.rejects(write(hook, { total: 1 }, { sum: 2 }), /event 1 has no data.total to write/);
  await hook.close?.();
  assert.is(text('parts'), 'null\nnull\n');
});

handler('a full disk makes the file unavailable, and leaves no half line', async () => {
  const hook = await makeHandler(sink, { file: 'full', part: 'data' }, makeBench(directory.path));
  await write(hook, 1);
  const handle = await open(at('full'));
  const handles = Object.getPrototypeOf(handle);
  await handle.close();
  const { appendFile } = handles;
  handles.appendFile = async () => {
    appendFileSync(at('full'), '"ha');
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  };
  try {
    await assert.rejects(write(hook, 'half'), UnavailableError);
  } finally {
    handles.appendFile = appendFile;
  }
  await write(hook, 'half');
  await hook.close?.();
  assert.is(text('full'), '1\n"half"\n');
});

handler('writes to a named pipe', async () => {
  execFileSync('mkfifo', [at('pipe')]);
  const hook = await makeHandler(sink, { file: 'pipe', part: 'data' }, makeBench(directory.path));
  await write(hook, 1, 2);
  const reader = await open(at('pipe'));
  const { buffer, bytesRead } = await reader.read();
  await reader.close();
  await hook.close?.();
  assert.is(buffer.toString('utf8', 0, bytesRead), '1\n2\n');
});

handler('rotates by size between batches, names the newest file .1, and keeps only as many as configured', async () => {
  const hook = await makeHandler(sink, { file: 'r', part: 'data', bytesMax: 10, keep: 2 }, makeBench(directory.path));
  for (const batch of ['aaaaa', 'bbbbb', 'ccccc', 'ddddd']) await write(hook, batch);
  await hook.close?.();
  assert.equal(['r', 'r.1', 'r.2'].map(text), ['"ddddd"\n', '"ccccc"\n', '"bbbbb"\n']);
  assert.not(existsSync(at('r.3')));
});

handler('keeps all rotated files by default', async () => {
  const hook = await makeHandler(sink, { file: 'all', part: 'data', bytesMax: 1 }, makeBench(directory.path));
  const numbers = Array.from({ length: 14 }, (_, number) => number);
  for (const number of numbers.toReversed()) await write(hook, number);
  await hook.close?.();
  assert.equal(
    numbers.map((number) => Number(text(number === 0 ? 'all' : `all.${number}`))),
    numbers,
  );
});

handler('rotates by age', async () => {
  const bench = makeBench(directory.path);
  const hook = await makeHandler(sink, { file: 'old', part: 'data', ageMsMax: 1000 }, bench);
  await write(hook, 1);
  await bench.clock.advance(999);
  await write(hook, 2);
  await bench.clock.advance(1);
  await write(hook, 3);
  await hook.close?.();
  assert.equal(['old', 'old.1'].map(text), ['3\n', '1\n2\n']);
});

handler('ends a line that a crash cut off before it writes the next one', async () => {
  appendFileSync(at('torn'), '{"whole":1}\n{"tor');
  const hook = await makeHandler(sink, { file: 'torn', part: 'data' }, makeBench(directory.path));
  await write(hook, 2);
  await hook.close?.();
  assert.is(text('torn'), '{"whole":1}\n{"tor\n2\n');
});

handler('continues when its file was emptied, or removed with its folder', async () => {
  const hook = await makeHandler(sink, { file: 'away/log', part: 'data', bytesMax: 9 }, makeBench(directory.path));
  await write(hook, 1, 2);
  rmSync(at('away'), { recursive: true });
  await write(hook, 3, 4, 5);
  truncateSync(at('away/log'));
  await write(hook, 6, 7);
  await hook.close?.();
  assert.is(text('away/log'), '6\n7\n');
  assert.not(existsSync(at('away/log.1')));
});

handler('continues in a new file when the old one was moved', async () => {
  const hook = await makeHandler(sink, { file: 'moving', part: 'data' }, makeBench(directory.path));
  await write(hook, 1);
  renameSync(at('moving'), at('moved'));
  await write(hook, 2);
  await hook.close?.();
  assert.equal([text('moved'), text('moving')], ['1\n', '2\n']);
});

handler('only its owner can read an archive, and its group if the folder is only for those', async () => {
  const modeOf = (name: string): string => (statSync(at(name)).mode & 0o777).toString(8);
  const hook = await makeHandler(sink, { file: 'private/out', bytesMax: 1 }, makeBench(directory.path));
  await write(hook, 1);
  assert.equal(['private', 'private/out'].map(modeOf), ['700', '600']);
  for (const folder of [0o755, 0o750]) {
    chmodSync(at('private'), folder);
    await write(hook, 2);
  }
  await hook.close?.();
  const ofGroup = (0o640 & ~process.umask()).toString(8);
  assert.equal(['private/out.2', 'private/out.1', 'private/out'].map(modeOf), ['600', '600', ofGroup]);
});

handler.run();
