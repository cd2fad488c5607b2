/**
 * Checks that a text is one `select`, and groups its tokens into terms. SQLite does the real parsing. But it would silently ignore a
 * second statement, and `query_only` still lets `attach` and `vacuum into` create files.
 */

import { UsageError } from '../base/asking.ts';

/** A token, or several that act as one operand: a call, a part in parentheses, `a.b`, `a + b`. */
export interface Term {
  /** Where it is in the statement. */
  readonly from: number;
  readonly to: number;
  /** A single token in lower case. Empty if it has parts. */
  readonly word: string;
  readonly parts: readonly Term[];
}

const TOKEN =
  /(?<skip>\s+|--[^\n]*|\/\*.*?(?:\*\/|$))|x?'(?:[^']|'')*'|"(?:[^"]|"")*"|`[^`]*`|\[[^\]]*\]|[\w$\u0080-\uffff]+|->>?|\|\||<<|>>|[<>!=]=|<>|./gis;
/** The words that an operand or a parenthesis can follow, without being a name or a function. */
const KEYWORDS = new Set(
  `select distinct all where and or not on having when then else case by between in is from as join like glob values
  insert update delete limit`.split(/\s+/),
);
/** They bind more tightly than a comparison. */
const JOINERS = new Set('. || -> ->> + - * / % & | << >> collate over'.split(' '));
const READING = ['select', 'values'];
const WRITING = ['insert', 'replace', 'update', 'delete'];
const DEPTH_MAX = 200;

/** @throws UsageError for anything but one `select` */
export function termsOfSelect(sql: string): readonly Term[] {
  const tokens = [...sql.matchAll(TOKEN)]
    .filter(({ groups }) => groups?.skip === undefined)
    .map(({ 0: text, index }): Term => ({ from: index, to: index + text.length, word: text.toLowerCase(), parts: [] }));
  while (tokens.at(-1)?.word === ';') tokens.pop();
  if (tokens.some(({ word }) => word === ';')) throw new UsageError('query takes one statement, and this has several');
  const terms = termsUntil(null, tokens.reverse(), 0);
  const words = terms.map(({ word }) => word);
  const verb = words[0] === 'with' ? words.find((word) => [...READING, ...WRITING].includes(word)) : words[0];
  // SQLite explains a `with` that lacks its statement.
  if (READING.includes(verb ?? '') || (words[0] === 'with' && verb === undefined)) return terms;
  const found = sql.trim().slice(0, 40);
  throw new UsageError(`query only reads, so it takes one select statement, and not ${JSON.stringify(found)}`);
}

/** @param tokens  the next one is last. It takes those that it uses, with the closer */
function termsUntil(closer: ')' | 'end' | null, tokens: Term[], depth: number): Term[] {
  if (depth > DEPTH_MAX) throw new UsageError(`the statement is nested more than ${DEPTH_MAX} levels deep`);
  const terms: Term[] = [];
  for (let token = tokens.pop(); token !== undefined; token = tokens.pop()) {
    // `end` is also a column, where an operand has to follow.
    if (token.word === closer && (closer === ')' || isOperand(terms.at(-1)))) return [...joined(terms), token];
    const inner = token.word === '(' ? ')' : token.word === 'case' ? 'end' : null;
    const term = inner === null ? token : termOf([token, ...termsUntil(inner, tokens, depth + 1)]);
    const last = terms.at(-1);
    const continuesCall = token.word === 'filter' && tokens.at(-1)?.word === '(';
    if ((token.word === '(' || continuesCall) && isOperand(last)) terms[terms.length - 1] = termOf([last, term]);
    else terms.push(term);
  }
  return joined(terms);
}

function joined(terms: readonly Term[]): Term[] {
  const all: Term[] = [];
  for (const term of terms) {
    const [left, operator] = [all.at(-2), all.at(-1)];
    if (isOperand(left) && operator !== undefined && JOINERS.has(operator.word) && isOperand(term))
      all.splice(-2, 2, termOf([left, operator, term]));
    else all.push(term);
  }
  return all;
}

function termOf(parts: readonly Term[]): Term {
  return { from: parts[0]?.from ?? 0, to: parts.at(-1)?.to ?? 0, word: '', parts };
}

export function isOperand(term: Term | undefined): term is Term {
  if (term === undefined || KEYWORDS.has(term.word) || JOINERS.has(term.word)) return false;
  return term.parts.length > 0 || /^[\w$'"`[\u0080-\uffff]/.test(term.word);
}
