/**
 * Parses external JSON: numbers keep all their digits, and errors name the line and column.
 *
 * Integers that are too large for a number (64-bit ids) become strings. A configuration may have comments and trailing
 * commas, as editors allow.
 */

const STRING = '"[^"\\\\]*(?:\\\\.[^"\\\\]*)*"';
const LONG_NUMBER = new RegExp(`${STRING}|(?<![\\d.eE+-])-?\\d{16,}(?:\\.0+)?(?![\\d.eE])`, 'gs');
/** It passes over most digits in strings, and over those of fractions. */
const MAY_HAVE_LONG_NUMBER = /(?:^|[\s:,[-])\d{16}/;
const COMMENT = new RegExp(`${STRING}|//[^\\r\\n]*|/\\*.*?\\*/`, 'gs');
const LAST_COMMA = new RegExp(`${STRING}|(?<=[^\\s,[{:]\\s*),(?=\\s*[\\]}])`, 'gs');

/** Nested lists and objects. A recursive function would overflow its stack on deeper ones. */
export const JSON_LEVELS_MAX = 1000;

/**
 * Parses JSON, and returns integers that are too large for a number as strings.
 * @param line  the line at which the text starts in its file
 * @throws SyntaxError such as `line 3, column 12: expected a value, found NaN`, without the line for single-line input.
 * Also thrown for nesting deeper than `JSON_LEVELS_MAX`.
 */
export function parseJson(text: string, line?: number): unknown {
  let cause: unknown;
  try {
    const value = parseStoredJson(text);
    if (text.length <= 2 * JSON_LEVELS_MAX || !isDeeper(value, JSON_LEVELS_MAX)) return value;
  } catch (error) {
    cause = error;
  }
  throw new SyntaxError(faultOf(text, line), { cause });
}

/**
 * Parses JSON that a user sends us to store. A reader of what another program has stored cannot refuse it, and uses `parseJson`.
 * @throws SyntaxError as `parseJson`, and for a number such as 1e999, which would be stored as null
 */
export function parseJsonInput(text: string): unknown {
  const value = parseJson(text);
  const path = pathToInfinity(value);
  if (path === null) return value;
  throw new SyntaxError(
    `the number${path.length > 0 ? ` at ${path.join('.')}` : ''} is too large: write it as a string`,
  );
}

function pathToInfinity(value: unknown): string[] | null {
  if (typeof value !== 'object' || value === null) return value === Infinity || value === -Infinity ? [] : null;
  const names = Array.isArray(value) ? value.keys() : Object.keys(value);
  for (const name of names) {
    const path = pathToInfinity(Reflect.get(value, name));
    if (path !== null) return [String(name), ...path];
  }
  return null;
}

/** Parses JSON that was accepted earlier, without a depth limit. @throws SyntaxError from JSON.parse */
export function parseStoredJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!MAY_HAVE_LONG_NUMBER.test(text)) return value;
  const quoted = text.replace(LONG_NUMBER, asText);
  return quoted === text ? value : JSON.parse(quoted);
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((inner) => isDeeper(inner, levels - 1));
}

/** For files that people write. @throws SyntaxError */
export function parseJsonConfig(text: string): unknown {
  return parseJson(text.replace(COMMENT, blankOut).replace(LAST_COMMA, blankOut), 1);
}

function asText(found: string): string {
  if (found.startsWith('"')) return found;
  // Tables with gaps in an id column are exported with `.0` after each id.
  const [digits] = found.split('.');
  return String(Number(found)) === digits ? found : `"${digits}"`;
}

/** What follows keeps its line and column. */
function blankOut(found: string): string {
  return found.startsWith('"') ? found : found.replace(/[^\r\n]/g, ' ');
}

const TOKEN =
  /[ \t\r\n]*(?:([[\]{}:,])|("[ !#-[\]-\uffff]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[ !#-[\]-\uffff]*)*")|(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)(?![\w.+-]))/y;

const EXPECTED = {
  value: 'a value',
  valueOrEnd: 'a value or ]',
  name: 'a name in double quotes',
  nameOrEnd: 'a name in double quotes or }',
  colon: 'a colon',
  rest: 'a comma or the end',
  deepest: `no more than ${JSON_LEVELS_MAX} levels`,
} as const;
type State = keyof typeof EXPECTED;
const WHOLE_TEXT = 'a string that ends on its line, with \\\\ for a backslash and \\t for a tab';

/** Scans the tokens until it finds an unexpected one. */
function faultOf(text: string, firstLine: number | undefined): string {
  const open: string[] = [];
  let state: State = 'value';
  let at = 0;
  while (true) {
    TOKEN.lastIndex = at;
    const [all, mark, string] = TOKEN.exec(text) ?? [];
    const token = mark ?? (string === undefined ? 'literal' : 'string');
    const next: State | null = all === undefined ? null : stateAfter(state, token, open);
    if (all === undefined || next === null) return describe(text, at, { state, firstLine });
    if (open.length > JSON_LEVELS_MAX) return describe(text, at, { state: 'deepest', firstLine });
    state = next;
    at += all.length;
  }
}

/** Returns null for an unexpected token. */
function stateAfter(state: State, token: string, open: string[]): State | null {
  const isEnd = (state === 'valueOrEnd' || state === 'nameOrEnd' || state === 'rest') && token === open.at(-1);
  if (isEnd) {
    open.pop();
    return 'rest';
  }
  if (state === 'colon') return token === ':' ? 'value' : null;
  if (state === 'rest') return token !== ',' || open.length === 0 ? null : open.at(-1) === ']' ? 'value' : 'name';
  if (state === 'name' || state === 'nameOrEnd') return token === 'string' ? 'colon' : null;
  if (token === '[' || token === '{') {
    open.push(token === '[' ? ']' : '}');
    return token === '[' ? 'valueOrEnd' : 'nameOrEnd';
  }
  return token === 'string' || token === 'literal' ? 'rest' : null;
}

interface Fault {
  readonly state: State;
  readonly firstLine: number | undefined;
}

function describe(text: string, from: number, { state, firstLine }: Fault): string {
  const at = from + (/^[ \t\r\n]*/.exec(text.slice(from))?.[0].length ?? 0);
  const lines = text.slice(0, at).split(/\r\n|\r|\n/);
  const expected = text[at] === '"' && state !== 'rest' && state !== 'colon' ? WHOLE_TEXT : EXPECTED[state];
  const found = /^(?:"?[\w.+-]{1,40}|.)/su.exec(text.slice(at, at + 40))?.[0];
  const line = firstLine === undefined && !/[\r\n]/.test(text) ? '' : `line ${(firstLine ?? 1) + lines.length - 1}, `;
  return `${line}column ${(lines.at(-1)?.length ?? 0) + 1}: expected ${expected}, found ${found ?? 'the end of the text'}`;
}

/** JSON with the keys of every object sorted. */
export function canonicalJson(value: unknown): string {
  // A replacer is slow, and only objects need one.
  if (typeof value === 'string' || typeof value === 'number') return JSON.stringify(value);
  return JSON.stringify(value, (_, inner: unknown) => {
    if (typeof inner !== 'object' || inner === null || Array.isArray(inner)) return inner;
    return Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/**
 * Compares two JSON values, several times as fast as by their text. The order of properties does not count. An instance of a class, such as
 * a `Date`, equals nothing.
 */
export function isSameJson(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return a === b;
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && b.every((one, at) => isSameJson(a[at], one));
  if (!isPlain(a) || !isPlain(b)) return false;
  for (const name in b) if (!Object.hasOwn(a, name) || !isSameJson(a[name], b[name])) return false;
  return Object.keys(a).length === Object.keys(b).length;
}

/** Under Jest, plain objects have the `Object.prototype` of another realm. */
function isPlain(value: object): value is Readonly<Record<string, unknown>> {
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}
