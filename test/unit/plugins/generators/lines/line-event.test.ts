/** What becomes of lines with and without a key, and of lines that are too long. */

import { UndecodedEvent } from 'threadkeeper/plugin';
import { type LineOptions, lineReader } from '../../../../../plugins/generators/lines/line-event.ts';
import { linesOf } from '../../../../../plugins/generators/lines/stdin.ts';
import { makeBench } from '../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('plugins/generators/lines/line-event');

const USUAL: LineOptions = { format: 'json', type: 'line', key: null, encoding: null, lineBytesMax: 100 };

async function* chunksOf(...texts: readonly string[]): AsyncGenerator<Buffer> {
  for (const text of texts) yield Buffer.from(text);
}

async function keysOf(input: string, given: Partial<LineOptions>) {
  const { context, lines: warnings } = makeBench();
  const options = { ...USUAL, ...given };
  const readLines = lineReader(options, context.log);
  const keys: unknown[] = [];
  for await (const lines of linesOf(chunksOf(input), options))
    keys.push(...readLines(lines, 'stdin').map((event) => Reflect.get(event, 'partitionkey')));
  return { keys, warnings };
}

t('a key may be an object or a line of text, and a missing one causes one warning', async () => {
  assert.equal(await keysOf('{"user":{"id":1}}\n{"user":null}\n{}\n{"user":0}\n', { key: 'data.user' }), {
    keys: ['{"id":1}', undefined, undefined, '0'],
    warnings: ['stdin: a line has no data.user to take its key from; such lines are published without it'],
  });
  assert.equal(await keysOf('ada\n', { format: 'text', key: 'data' }), { keys: ['ada'], warnings: [] });
});

t(
  'a line that is too long becomes a dead letter with its place and its beginning, and the next one is read',
  async () => {
    const readLines = lineReader(USUAL, makeBench().context.log);
    const events: unknown[] = [];
    for await (const lines of linesOf(chunksOf(`1\n${'x'.repeat(150)}`, `${'y'.repeat(50)}\n2\n`), USUAL))
      events.push(...readLines(lines, 'stdin'));
    assert.equal(events, [
      { type: 'line', data: 1 },
      new UndecodedEvent(
        { data_base64: btoa('x'.repeat(100)) },
        'stdin, the line at byte 2: it has 200 bytes, and only its beginning is kept: raise lineBytesMax from 100',
      ),
      { type: 'line', data: 2 },
    ]);
  },
);

t.run();
