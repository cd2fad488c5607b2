/**
 * Checks whether JSON is formatted as `JSON.stringify` would format it, more cheaply than writing it again. This runs
 * for each of our records that is read, because only then can its event drop the record's bytes.
 */

const [QUOTE, BACKSLASH, COLON, MINUS, DOT, ZERO, NINE, SPACE] = [0x22, 0x5c, 0x3a, 0x2d, 0x2e, 0x30, 0x39, 0x20];
const [SLASH, LOWER_U, LOWER_E, UPPER_E, PLUS] = [0x2f, 0x75, 0x65, 0x45, 0x2b];
/** Up to so many digits, a decimal number survives a double. */
const DIGITS_MAX = 15;
/** Smaller numbers are written with an exponent. */
const TINY = '0.000000';
/** From here on, a native search for the end of a string beats a loop. */
const LONG_STRING = 24;
const UNSURE = -1;

/** @param data  what `text` was parsed to */
export function isStringified(text: string, data: unknown): boolean {
  const members = membersIn(text);
  // An object has fewer members than its text if a name is repeated.
  return members === UNSURE ? JSON.stringify(data) === text : members === membersOf(data);
}

/** How many members the objects of valid JSON have; UNSURE if anything may be spelled differently. */
function membersIn(text: string): number {
  if (text.includes('\\') && hasUnusualEscape(text)) return UNSURE;
  let members = 0;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit === QUOTE) {
      const first = text.charCodeAt(at + 1);
      at = endOfString(text, at + 1);
      if (text.charCodeAt(at + 1) !== COLON) continue;
      // Objects put names that are numbers first.
      if (isDigit(first)) return UNSURE;
      members += 1;
    } else if (unit === MINUS || isDigit(unit)) {
      at = lastOfNumber(text, at);
      if (at === UNSURE) return UNSURE;
    } else if (unit <= SPACE) return UNSURE;
  }
  return members;
}

function hasUnusualEscape(text: string): boolean {
  for (let at = text.indexOf('\\'); at >= 0; at = text.indexOf('\\', at + 2)) {
    const escaped = text.charCodeAt(at + 1);
    if (escaped === SLASH || escaped === LOWER_U) return true;
  }
  return false;
}

/** The position of the closing quote. */
function endOfString(text: string, begin: number): number {
  let mayJump = true;
  for (let at = begin; ; at++) {
    const unit = text.charCodeAt(at);
    if (unit === QUOTE) return at;
    if (unit === BACKSLASH) at += 1;
    else if (mayJump && at - begin > LONG_STRING) {
      const end = text.indexOf('"', at);
      if (text.charCodeAt(end - 1) !== BACKSLASH) return end;
      mayJump = false;
    }
  }
}

/** The position of the number's last character; UNSURE if JavaScript spells it differently. */
function lastOfNumber(text: string, begin: number): number {
  const digitsAt = text.charCodeAt(begin) === MINUS ? begin + 1 : begin;
  let end = digitsAt;
  let hasDot = false;
  let hasExponent = false;
  for (; ; end++) {
    const unit = text.charCodeAt(end);
    if (unit === DOT) hasDot = true;
    else if (unit === LOWER_E || unit === UPPER_E || unit === PLUS || unit === MINUS) hasExponent = true;
    else if (!isDigit(unit)) break;
  }
  const endsInZero = text.charCodeAt(end - 1) === ZERO;
  const isTiny = text.charCodeAt(digitsAt) === ZERO && hasDot && text.startsWith(TINY, digitsAt);
  const isOdd = hasDot ? endsInZero || isTiny : endsInZero && digitsAt > begin;
  if (!hasExponent && !isOdd && end - digitsAt <= DIGITS_MAX) return end - 1;
  const number = text.slice(begin, end);
  return String(Number(number)) === number ? end - 1 : UNSURE;
}

function isDigit(unit: number): boolean {
  return unit >= ZERO && unit <= NINE;
}

function membersOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  let members = 0;
  if (Array.isArray(value)) for (const inner of value) members += membersOf(inner);
  else for (const name in value) members += 1 + membersOf((value as Readonly<Record<string, unknown>>)[name]);
  return members;
}
