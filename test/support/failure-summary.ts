/** Shortens a failed file's output to its assertions. The runner prints them last, because many logs keep only their end. */

const FAILURES_MAX = 3;
const LINES_MAX = 16;
const LINE_CHARACTERS_MAX = 400;

/** Where ledger.ts reports a failure. uvu repeats it later, with two spaces after the word. */
const FAILURE_START = /^(?= {2}(?:FAIL "|PROBLEM ))/m;
const FAILURE_END = /^(?:[•✘] | +FAIL {2}|processor: )/m;
const FRAME = /^\s+at /;
/** A test that runs another test runner quotes all of its output, and the cause comes late. */
const INNER_FAILURE = /^ *(not ok|✖ failing tests)/;

export function summarizeFailures(output: string): string[] {
  const failures = `\n${output}`.split(FAILURE_START).slice(1);
  if (failures.length === 0) return linesOf(output).slice(-LINES_MAX);
  const lines = failures.slice(0, FAILURES_MAX).flatMap(summarizeFailure);
  if (failures.length > FAILURES_MAX) lines.push(`and ${failures.length - FAILURES_MAX} more`);
  return lines;
}

function summarizeFailure(text: string): string[] {
  const [title = '', ...lines] = linesOf(text.split(FAILURE_END, 1).join(''));
  const frames = lines.filter((line) => FRAME.test(line));
  const place = frames.find((frame) => frame.includes('.test.')) ?? frames[0];
  const details = lines.filter((line) => !FRAME.test(line));
  const inner = details.findIndex((line) => INNER_FAILURE.test(line));
  const shown = inner < 0 ? bothEndsOf(details) : details.slice(inner, inner + LINES_MAX);
  return [title, ...shown, ...(place === undefined ? [] : [place])];
}

/** A long message may name its cause first or last, and the difference of the values follows it. */
function bothEndsOf(lines: readonly string[]): readonly string[] {
  return lines.length <= LINES_MAX ? lines : [...lines.slice(0, LINES_MAX / 2), '…', ...lines.slice(-LINES_MAX / 2)];
}

/** In a difference, uvu marks equal lines with dots. They are left out. */
function linesOf(text: string): string[] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '' && !line.startsWith('··'))
    .map(shorten);
}

function shorten(line: string): string {
  const half = LINE_CHARACTERS_MAX / 2;
  return line.length <= LINE_CHARACTERS_MAX ? line : `${line.slice(0, half)} … ${line.slice(-half)}`;
}
