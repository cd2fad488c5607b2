/** Formats the times of runs. A job needs six, nearly all in the same second, and `Date` takes a microsecond for each. */

let last = { second: Number.NaN, text: '' };
/** A job that has waited has its start in one second, and its end in another. */
let other = last;

/** The same as `new Date(ms).toJSON()`. */
export function timeText(ms: number): string {
  const second = Math.floor(ms / 1000);
  if (second !== last.second) [last, other] = [other, last];
  if (second === last.second && Number.isInteger(ms))
    return `${last.text}${String(ms - 1000 * second).padStart(3, '0')}Z`;
  const text = new Date(ms).toJSON();
  // An invalid date gives null.
  if (text && Number.isInteger(ms)) last = { second, text: text.slice(0, -'000Z'.length) };
  return text;
}

let parsed = { text: '', ms: Number.NaN };

/** The same as `Date.parse`. The starts of a burst share their times. */
export function timeMsOf(text: string): number {
  if (text !== parsed.text) parsed = { text, ms: Date.parse(text) };
  return parsed.ms;
}
