/**
 * The `stdin` generator: emits an event for each line of standard input. It skips blank lines.
 *
 *     { "use": "stdin", "options": { "format": "json", "key": "data._SYSTEMD_UNIT" } }
 *
 *     journalctl -f -o json | threadkeeper start my-config.json
 *
 * It splits and decodes lines as `file-tail` does.
 *
 * The generator stops at the end of the input. Only one pipeline per process can use it. Lines that are read but not yet published are
 * lost at an exit.
 */

import type { Readable } from 'node:stream';
import { defineGenerator, encodingFrom, fields } from 'threadkeeper/plugin';
import { LINE_FIELDS, type LineOptions, lineReader } from './line-event.ts';
import { type Line, LineSplitter, showsEncoding } from './line-splitter.ts';

/** A worker thread's `process.stdin` is empty. On an app's own thread, the runtime offers the real one under this key. */
const WHOLE_PROCESS = Symbol.for('threadkeeper.wholeProcess');

export default defineGenerator({
  name: 'stdin',
  instances: 'one-per-process',
  options: fields(LINE_FIELDS),
  async *generate(options, { signal, log }) {
    const { stdin }: { stdin: Readable } = Reflect.get(globalThis, WHOLE_PROCESS) ?? process;
    const stop = (): void => void stdin.destroy();
    const readLines = lineReader(options, log);
    signal.addEventListener('abort', stop, { once: true });
    try {
      for await (const lines of linesOf(stdin, options)) yield readLines(lines, 'stdin');
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      signal.removeEventListener('abort', stop);
    }
  },
});

export async function* linesOf(
  chunks: AsyncIterable<Buffer>,
  { lineBytesMax, encoding }: LineOptions,
): AsyncGenerator<readonly Line[]> {
  let splitter: LineSplitter | null = null;
  let rest: Buffer = Buffer.alloc(0);
  const begin = () => new LineSplitter({ lineBytesMax, encoding: encodingFrom(rest, encoding ?? undefined) });
  for await (const chunk of chunks) {
    rest = Buffer.concat([rest, chunk]);
    if (splitter === null && !showsEncoding(rest)) continue;
    splitter ??= begin();
    const whole = rest.length - (rest.length % splitter.unitBytes);
    const lines = splitter.push(rest.subarray(0, whole));
    rest = rest.subarray(whole);
    yield lines;
  }
  splitter ??= begin();
  yield [...splitter.push(rest), splitter.end()].filter((line) => line !== null);
}
