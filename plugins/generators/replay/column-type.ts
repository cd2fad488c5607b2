/**
 * Decides whether a column holds numbers or text.
 *
 * It holds numbers if each value is one, in one notation: `1234.5`, `1,234.5` or `1.234,5`, also in full-width digits. Among them
 * `(5)` and `5-` are negative, and amounts may have a currency sign if it is the same one. It stays text, as written, if numbers would lose something: codes with leading zeros (`00185`) or an
 * E inside (`1E10`), phone numbers, and more digits than a number can hold. Missing values (`NA`, `-`,
 * `#DIV/0!`) do not count, and stay as they are here. The events have null for them.
 *
 * `1,004` and `1.234` can be read in two ways. Other columns decide, then the separator. If it remains open, that is an error, and
 * so are a few odd values in a column of numbers. The user can name a column's type.
 */

import { isMissing } from 'threadkeeper/plugin';

export type Cell = string | number;
export const COLUMN_TYPES = ['string', 'number'] as const;
export type ColumnType = (typeof COLUMN_TYPES)[number];
export type DecimalMark = '.' | ',';

interface ColumnOptions {
  readonly names: readonly string[];
  readonly types: ReadonlyMap<string, ColumnType>;
  readonly decimal: DecimalMark | null;
  readonly separator: string;
}

interface TypedColumn {
  readonly name: string;
  readonly cells: readonly Cell[];
  readonly hasNumbers: boolean;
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
const INFINITE = /^[-+]?inf(?:inity)?$/i;
/** Before or after the number: `$`, `€`, `R$`, `US$`. */
const CURRENCY = /[ \u00a0\u202f]?((?:\b[A-Z]{1,3})?\p{Sc})[ \u00a0\u202f]*/u;
const AMOUNT = /^[-+\u2212( ]*(?:[A-Z]{1,3})?\p{Sc}[^\p{Sc}]*$|^[^\p{Sc}]*\p{Sc}[) ]*$/u;
/** Web applications write text this way to keep spreadsheets from converting it. */
const FORMULA = /^="(.*)"$/s;
/** A quoted value followed by blanks. */
const PADDED = /^"([^"]*)"\s+$/;

/** @throws Error for a column whose type or notation is unclear */
export function typedColumns(
  records: readonly (readonly string[])[],
  { names, types, decimal, separator }: ColumnOptions,
): readonly TypedColumn[] {
  const found = names.map((name, at) => {
    const cells = records.map((record) => unpadded(record[at] ?? ''));
    return { name, ...readColumn(name, cells, types.get(name)) };
  });
  const shown = new Set(found.flatMap(({ marks }) => (marks.length === 1 ? marks : [])));
  const [mark = separator === ',' ? '.' : null] = decimal !== null ? [decimal] : shown.size === 1 ? shown : [];
  return found.map(({ name, cells, marks }) => {
    const open = marks.length === 2 ? cells.map(numeral).find((cell) => /[.,]/.test(cell)) : undefined;
    if (open !== undefined && mark === null)
      throw new Error(`column ${name}: ${open} can be read in two ways: set decimal to "." or ","`);
    const own = marks.length < 2 ? marks[0] : (mark ?? '.');
    if (own === undefined) return { name, cells: cells.map(textOf), hasNumbers: false };
    return { name, cells: cells.map((cell) => numberOf(cell, own)), hasNumbers: true };
  });
}

interface ColumnReading {
  /** Those of numbers have no currency sign. */
  readonly cells: readonly string[];
  /** The decimal marks with which all values are numbers; empty for a column of text. */
  readonly marks: readonly DecimalMark[];
}

function readColumn(name: string, written: readonly string[], type: ColumnType | undefined): ColumnReading {
  const asText = { cells: written, marks: [] };
  if (type === 'string') return asText;
  const { cells, signs } = withoutCurrency(written);
  const marks = type === 'number' || signs.length > 0 ? marksOfAmounts(cells, type) : marksOf(cells);
  const choice = `set "columns": { ${JSON.stringify(name)}: "string" } to keep it as text`;
  if (marks.length > 0 && signs.length > 1)
    throw new Error(`column ${name} mixes the currencies ${signs.join(' and ')}: ${choice}`);
  if (marks.length > 0) return { cells, marks };
  const odd = oddOf(cells, type === 'number' ? 1 : ODD_SHARE);
  if (odd !== undefined)
    throw new Error(`column ${name} has ${JSON.stringify(odd)} among its numbers: correct that value, or ${choice}`);
  if (type === 'number') throw new Error(`column ${name} writes its numbers in several ways: use one decimal mark`);
  return asText;
}

function withoutCurrency(written: readonly string[]): {
  readonly cells: readonly string[];
  readonly signs: readonly string[];
} {
  const signs = new Set<string>();
  const cells = written.map((cell) => {
    if (!AMOUNT.test(cell)) return cell;
    signs.add(CURRENCY.exec(cell)?.[1] ?? '');
    return cell.replace(CURRENCY, '');
  });
  return { cells, signs: [...signs] };
}

/** For values that are meant as numbers, so they are neither codes nor labels. Only the user may let them lose digits. */
function marksOfAmounts(cells: readonly string[], type: ColumnType | undefined): readonly DecimalMark[] {
  const values = cells.map(numeral).filter((cell) => !isMarker(cell));
  return type === undefined && (values.length === 0 || values.some(losesDigits)) ? [] : marksThatFit(values);
}

/** Whether the cell is empty, or has what programs write in place of a number. */
function isMarker(cell: string): boolean {
  return isMissing(cell) || INFINITE.test(cell.trim());
}

function unpadded(cell: string): string {
  return cell.startsWith('"') ? cell.replace(PADDED, '$1') : cell;
}

function textOf(cell: string): string {
  return cell.startsWith('=') ? cell.replace(FORMULA, '$1') : cell;
}

function numberOf(cell: string, mark: DecimalMark): Cell {
  const text = numeral(cell);
  return isMarker(text) ? cell : Number(plain(text, mark));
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
  if (!cells.every((cell) => isNumber(cell) || isMarker(cell))) return [];
  const written = cells.map((cell) => cell.trim()).filter((cell) => !isMarker(cell));
  // If all values look like (1), they are labels.
  if (written.every((cell) => NEGATIVE.test(cell))) return [];
  const values = written.map(numeral);
  if (values.length === 0 || values.some(losesDigits) || areCodes(values)) return [];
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

/** The first value that is not a number, if at most this share of them are not. Missing values do not count. */
function oddOf(cells: readonly string[], share: number): string | undefined {
  const values = cells.filter((cell) => !isMarker(cell));
  let odd: string | undefined;
  let left = values.length * share;
  for (const value of values) {
    if (isNumber(value)) continue;
    odd ??= value.slice(0, 80);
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
