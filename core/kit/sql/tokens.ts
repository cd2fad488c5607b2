/**
 * Splits a statement into tokens and parentheses, and checks that it is one `select`. SQLite does the real parsing, but it would
 * silently ignore a second statement.
 */

import { foldedName } from './columns.ts';
import { QueryError } from './query-error.ts';

/** From one token to another, by their indexes. */
export interface Span {
  readonly first: number;
  readonly last: number;
}

/** A token, or a pair of parentheses with what is between them. */
export interface Term extends Span {
  readonly text: string;
  /** The text in lower case. `(` for parentheses. */
  readonly word: string;
  readonly parts: readonly Term[];
}

const TOKEN =
  /((?:[ \t\n\f\r\ufeff]|--[^\n]*|\/\*.*?(?:\*\/|$))*)(x'[^']*'|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|(?:\d[\d_]*\.?|\.\d)[\d_]*(?:e[+-]\d)?\w*|\?\d*|[:@]?[\w$\u0080-\uffff]+|->>?|\|\||<<|>>|[<>!=]=|<>|.|$)/gis;
const READING = ['select', 'values'];
const WRITING = ['insert', 'replace', 'update', 'delete'];
const DEPTH_MAX = 200;

/** One `select`, and the changes to its text. */
export class Statement {
  readonly terms: readonly Term[];
  /** The name of each parameter, by the index of its token. A `?` has its number, from 1. */
  readonly parameters = new Map<number, string>();
  readonly #tokens: { readonly gap: string; readonly text: string; edited: string }[];

  /** @throws QueryError for anything but one `select` */
  constructor(sql: string) {
    // SQLite would stop reading there.
    if (sql.includes('\0')) throw new QueryError('the statement has a NUL character: pass such text as a parameter');
    this.#tokens = Array.from(sql.matchAll(TOKEN), ([, gap = '', text = '']) => ({ gap, text, edited: text }));
    while (['', ';'].includes(this.#tokens.at(-1)?.text ?? 'none')) this.#tokens.pop();
    const flat = this.#tokens.map(({ text }, at) => ({ first: at, last: at, text, word: foldedName(text), parts: [] }));
    if (flat.some(({ word }) => word === ';')) throw new QueryError('query takes one statement, and this has several');
    let highest = 0;
    for (const { text, first } of flat) {
      if (/^[:@$]./.test(text)) this.parameters.set(first, text.slice(1));
      if (!text.startsWith('?')) continue;
      const number = text === '?' ? highest + 1 : Number(text.slice(1));
      highest = Math.max(highest, number);
      this.parameters.set(first, String(number));
    }
    this.terms = nested(flat.reverse(), 0);
    checkReads(this.terms, sql);
  }

  /** With the changes. */
  get text(): string {
    return this.#tokens.map(({ gap, edited }) => gap + edited).join('');
  }

  /** As it was written. */
  textOf({ first, last }: Span): string {
    const tokens = this.#tokens.slice(first, last + 1);
    return tokens.map(({ gap, text }, at) => (at === 0 ? text : gap + text)).join('');
  }

  /** Wrap inner spans first. */
  wrap({ first, last }: Span, before: string, after: string): void {
    const [opening, closing] = [this.#tokens[first], this.#tokens[last]];
    if (opening === undefined || closing === undefined) return;
    opening.edited = ` ${before}${opening.edited}`;
    closing.edited += `${after} `;
  }
}

/** @param tokens  the next one is last. It takes those before the closing parenthesis */
function nested(tokens: Term[], depth: number): Term[] {
  if (depth > DEPTH_MAX) throw new QueryError(`the statement is nested more than ${DEPTH_MAX} levels deep`);
  const terms: Term[] = [];
  for (let token = tokens.at(-1); token !== undefined && (depth === 0 || token.word !== ')'); token = tokens.at(-1)) {
    tokens.pop();
    if (token.word !== '(') terms.push(token);
    else terms.push({ ...token, parts: nested(tokens, depth + 1), last: tokens.pop()?.last ?? token.last });
  }
  return terms;
}

function checkReads(terms: readonly Term[], sql: string): void {
  const words = terms.map(({ word }) => word);
  const verb = words[0] === 'with' ? words.find((word) => [...READING, ...WRITING].includes(word)) : words[0];
  // SQLite explains a `with` that lacks its statement.
  if (READING.includes(verb ?? '') || (words[0] === 'with' && verb === undefined)) return;
  const found = JSON.stringify(sql.trim().slice(0, 40));
  throw new QueryError(`query only reads, so it takes one select statement, and not ${found}`);
}

/** The content of a string, or of a name with or without quotes. */
export function unquoted({ text }: Term): string {
  const quote = text[0] ?? '';
  if (quote === '[') return text.slice(1, -1);
  return '\'"`'.includes(quote) ? text.slice(1, -1).replaceAll(quote + quote, quote) : text;
}

export function nameOfTerm(term: Term | undefined): string {
  return term === undefined ? '' : foldedName(unquoted(term));
}

export function isSubquery({ parts }: Term): boolean {
  return [...READING, 'with'].includes(parts[0]?.word ?? '');
}

/** The terms between the separators. */
export function splitAt(terms: readonly Term[], ...separators: readonly string[]): Term[][] {
  const lists: Term[][] = [[]];
  for (const term of terms) {
    if (separators.includes(term.word)) lists.push([]);
    else lists.at(-1)?.push(term);
  }
  return lists;
}
