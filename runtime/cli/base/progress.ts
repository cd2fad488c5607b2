/** Shows the progress of a long command on standard error: one line that changes on a terminal, otherwise a new one every few seconds. */

import { preciseMs } from '../../kit/clock.ts';

const TERMINAL_EVERY_MS = 100;
const LINE_EVERY_MS = 5000;
const CLEAR_LINE = '\r\x1b[K';

interface Progress<Counts extends unknown[]> {
  show(...counts: Counts): void;
  end(): void;
}

/** @param verb  as in "checked 1.0 of 2.0 MiB" */
export function progressLine(verb: string): Progress<[bytes: number, totalBytes: number]> {
  return progressOf(
    (bytes: number, totalBytes: number) => `${verb} ${mebibytes(bytes)} of ${mebibytes(totalBytes)} MiB`,
  );
}

export function progressOf<Counts extends unknown[]>(describe: (...counts: Counts) => string): Progress<Counts> {
  const { isTTY } = process.stderr;
  let dueMs = 0;
  return {
    show(...counts) {
      if (preciseMs() < dueMs) return;
      dueMs = preciseMs() + (isTTY ? TERMINAL_EVERY_MS : LINE_EVERY_MS);
      const text = describe(...counts);
      process.stderr.write(isTTY ? `${CLEAR_LINE}${fitted(text)}` : `${text}\n`);
    },
    end() {
      if (isTTY) process.stderr.write(CLEAR_LINE);
    },
  };
}

/** A line that wraps could not be cleared. Its end has the figures. */
function fitted(text: string): string {
  const width = (process.stderr.columns || 80) - 1;
  return text.length <= width ? text : `…${text.slice(text.length - width + 1)}`;
}

export function mebibytes(bytes: number): string {
  return (bytes / (1 << 20)).toFixed(1);
}
