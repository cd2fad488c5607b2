/**
 * Decides whether a column holds numbers or text.
 *
 * It holds numbers if each value is one, in one notation: `1234.5`, `1,234.5` or `1.234,5`, also in full-width digits. Among them
 * `(5)` and `5-` are negative, and amounts may have a currency sign if it is the same one. It stays text, as written, if numbers would lose something: codes with leading zeros (`00185`) or an
 * E inside (`1E10`), versions (`1.9`, `1.10`), phone numbers, and more digits than a number can hold. Missing values (`NA`, `-`,
 * `#DIV/0!`) stay as they are and do not count.
 *
 * `1,004` and `1.234` can be read in two ways. Other columns decide, then the separator. If it remains open, there is a warning, and
 * also if a few odd values turn a column of numbers into text.
 */

export type Cell = string | number;
export type DecimalMark = '.' | ',';

interface ColumnOptions {
  readonly names: readonly string[];
  readonly decimal: DecimalMark | null;
  readonly separator: string;
}

interface TypedColumns {
  readonly columns: readonly { readonly name: string; readonly cells: readonly Cell[] }[];
  readonly warnings: readonly string[];
}

/** Up to this share of odd values, a column of text was probably meant to hold numbers. */
const ODD_SHARE = 0.1;
const MARKS = ['.', ','] as const;
const NUMBER: Readonly<Record<DecimalMark, RegExp>> = {
  '.': /^[-+]?(?=[.\d])(?:\d*|[1-9]\d{0,2}(?:[,'’\u00a0\u202f]\d{3})+)(?:\.\d*)?(?:e[-+]?\d+)?$/i,
  ',': /^[-+]?(?=[,\d])(?:\d*|[1-9]\d{0,2}(?:[.'’\u00a0\u202f]\d{3})+)(?:,\d*)?(?:e[-+]?\d+)?$/i,
};
const UNUSUAL = /^\(|[^ -~]|-$/;
/** Negative numbers in accounting and SAP notation. */
const NEGATIVE = /^(?:\(([\d.,]+)\)|([\d.,]+)-)$/;
const MISSING = /^(?:n\/?a|nan|null|none|[-+]?inf(?:inity)?|#(?:div\/0!|value!|ref!|name\?|num!|null!|n\/a)|[-?])?$/i;
/** Before or after the number: `$`, `€`, `R$`, `US$`. */
const CURRENCY = /[ \u00a0\u202f]?((?:\b[A-Z]{1,3})?\p{Sc})[ \u00a0\u202f]*/u;
const AMOUNT = /^[-+\u2212( ]*(?:[A-Z]{1,3})?\p{Sc}[^\p{Sc}]*$|^[^\p{Sc}]*\p{Sc}[) ]*$/u;
/** Web applications write text this way to keep spreadsheets from converting it. */
const FORMULA = /^="(.*)"$/s;
/** A quoted value followed by blanks. */
const PADDED = /^"([^"]*)"\s+$/;

export function typedColumns(
  records: readonly (readonly string[])[],
  { names, decimal, separator }: ColumnOptions,
): TypedColumns {
  const warnings: string[] = [];
  const found = names.map((name, at) => {
    const cells = records.map((record) => unpadded(record[at] ?? ''));
    const amounts = amountsOf(cells, (reason) => warnings.push(`column ${name} stays text, because ${reason}`));
    return { name, ...(amounts ?? { cells, marks: marksOf(cells) }) };
  });
  const shown = new Set(found.flatMap(({ marks }) => (marks.length === 1 ? marks : [])));
  const [mark = separator === ',' ? '.' : null] = decimal !== null ? [decimal] : shown.size === 1 ? shown : [];
  const columns = found.map(({ name, cells, marks }) => {
    const open = marks.length === 2 ? cells.map(numeral).find((cell) => /[.,]/.test(cell)) : undefined;
    if (open !== undefined && mark === null)
      warnings.push(`column ${name}: ${open} can be read in two ways: set decimal to "." or ","`);
    const odd = marks.length === 0 ? oddOf(cells) : undefined;
    if (odd !== undefined) warnings.push(`column ${name} stays text, because ${JSON.stringify(odd)} is not a number`);
    // If it remains open, a point is a decimal point, and numbers with commas stay text.
    const own = marks.length < 2 ? marks[0] : (mark ?? (open?.includes(',') ? undefined : '.'));
    return { name, cells: own === undefined ? cells.map(textOf) : cells.map((cell) => numberOf(cell, own)) };
  });
  return { columns, warnings };
}

/** A column of money without its currency sign; null for any other column. */
function amountsOf(
  written: readonly string[],
  refuse: (reason: string) => void,
): { readonly cells: readonly string[]; readonly marks: readonly DecimalMark[] } | null {
  const signs = new Set<string>();
  const cells = written.map((cell) => {
    if (!AMOUNT.test(cell)) return cell;
    signs.add(CURRENCY.exec(cell)?.[1] ?? '');
    return cell.replace(CURRENCY, '');
  });
  if (signs.size === 0) return null;
  const values = cells.map(numeral).filter((cell) => !MISSING.test(cell));
  const marks = values.length === 0 || values.some(losesDigits) ? [] : marksThatFit(values);
  if (marks.length > 0 && signs.size === 1) return { cells, marks };
  const odd = oddOf(cells);
  if (marks.length > 0) refuse(`it mixes currencies: ${[...signs].join(', ')}`);
  else if (odd !== undefined) refuse(`${JSON.stringify(odd)} is not a number`);
  return null;
}

function unpadded(cell: string): string {
  return cell.startsWith('"') ? cell.replace(PADDED, '$1') : cell;
}

function textOf(cell: string): string {
  return cell.startsWith('=') ? cell.replace(FORMULA, '$1') : cell;
}

function numberOf(cell: string, mark: DecimalMark): Cell {
  const text = numeral(cell);
  return MISSING.test(text) ? cell : Number(plain(text, mark));
}

/** Normalizes a number to ASCII, with a leading minus. */
function numeral(cell: string): string {
  const text = cell.trim();
  return UNUSUAL.test(text) ? halfWidth(text).replace('\u2212', '-').replace(NEGATIVE, '-$1$2') : text;
}

/** Keyboards for Chinese, Japanese and Korean type full-width digits and signs. */
export function halfWidth(text: string): string {
  return text.replace(/[\uff01-\uff5e]/g, (char) => String.fromCharCode(char.charCodeAt(0) - 0xfee0));
}

function plain(text: string, mark: DecimalMark): string {
  return text.replace(mark === '.' ? /[,'’\u00a0\u202f]/g : /[.'’\u00a0\u202f]/g, '').replace(',', '.');
}

/** The decimal marks with which all values are numbers; empty for a column of text. */
function marksOf(cells: readonly string[]): readonly DecimalMark[] {
  // Most text columns fail this check immediately.
  if (!cells.every((cell) => isNumber(cell) || MISSING.test(cell.trim()))) return [];
  const written = cells.map((cell) => cell.trim()).filter((cell) => !MISSING.test(cell));
  // If all values look like (1), they are labels.
  if (written.every((cell) => NEGATIVE.test(cell))) return [];
  const values = written.map(numeral);
  if (values.length === 0 || values.some(losesDigits) || areCodes(values) || areVersions(values)) return [];
  return marksThatFit(values);
}

function marksThatFit(values: readonly string[]): readonly DecimalMark[] {
  return MARKS.filter((mark) =>
    values.every((value) => NUMBER[mark].test(value) && Number.isFinite(Number(plain(value, mark)))),
  );
}

function isNumber(cell: string): boolean {
  const value = numeral(cell);
  return NUMBER['.'].test(value) || NUMBER[','].test(value);
}

/** The first value that is not a number, if nearly all others are. */
function oddOf(cells: readonly string[]): string | undefined {
  let odd: string | undefined;
  let left = cells.length * ODD_SHARE;
  for (const cell of cells) {
    if (isNumber(cell) || MISSING.test(cell.trim())) continue;
    odd ??= cell.slice(0, 80);
    left -= 1;
    if (left < 0) return undefined;
  }
  return odd;
}

function losesDigits(value: string): boolean {
  const isPhone = /^\+\d{7,}$/.test(value);
  // Ids of 64 bits come with `.0` from tables whose column has gaps.
  const [whole = ''] = value.split(/[.,]0*$/);
  return isPhone || /^[-+]?0\d/.test(value) || (/^[-+]?\d+$/.test(whole) && !Number.isSafeInteger(Number(whole)));
}

/** All values are digits with an occasional E. Real exponents come with signs or decimals. */
function areCodes(values: readonly string[]): boolean {
  return values.some((value) => /e/i.test(value)) && values.every((value) => /^\d+(?:e\d+)?$/i.test(value));
}

/** Numbers in one column have equally many decimals, or no trailing zeros; versions do not. */
function areVersions(values: readonly string[]): boolean {
  if (!values.some((value) => /^\d+\.\d+0$/.test(value)) || values.some((value) => /^[-+]/.test(value))) return false;
  const decimals = new Map<number, number>();
  return values.some((value) => {
    const [whole = '', fraction] = value.split('.');
    if (fraction === undefined) return false;
    const before = decimals.get(whole.length) ?? fraction.length;
    decimals.set(whole.length, before);
    return before !== fraction.length;
  });
}
