/**
 * Makes comparisons of times right. Our times are text such as `2027-01-03T15:00:00.000Z`, and SQLite compares text. So
 * `time > datetime('now', '-1 hour')` would match the whole day, because `T` sorts after a space, and `time >= '2027-01-03T15:00:00Z'`
 * would miss that second, because `.` sorts before `Z`. In such a comparison, we bring both sides into our form.
 */

import { isOperand, type Term } from './statement.ts';

const ORDERINGS = ['<', '<=', '>', '>='];
const EQUALITIES = ['=', '==', '!=', '<>'];
const AFTER_IS = ['not', 'distinct', 'from'];
/** After `is`, these words are part of the operator. */
const TRUTHS = ['true', 'false', 'null'];
const TIME_COLUMN = /^["`[]?(?:time|start|end)["`\]]?$/;
/** In lower case. A beginning of our form, such as `'2027-01-03T15'`, compares rightly as it is. */
const OTHER_FORMS = [
  /^(?:datetime|current_timestamp)$/,
  /^'\d{4}-\d\d-\d\d \d\d[\d:.z+-]*'$/,
  /^'\d{4}-\d\d-\d\dt\d\d:\d\d(?::\d\d(?:\.\d+)?)?[+-]\d\d:\d\d'$/,
  /^'\d{4}-\d\d-\d\dt\d\d:\d\d(?::\d\d(?:\.(?:\d\d?|\d{4,}))?)?z'$/,
  // A format of `strftime`.
  /^'(?:%y-%m-%d|%f)(?: %[ht].*|t.*%[st]z)'$/,
];

export function withRightTimes(sql: string, terms: readonly Term[]): string {
  if (!terms.some(hasOtherForm)) return sql;
  const sides = new Set(comparisonsIn(terms).flat());
  const write = (term: Term, before?: Term): string => {
    let [text, at] = ['', term.from];
    for (const [index, part] of term.parts.entries()) {
      text += sql.slice(at, part.from) + write(part, term.parts[index - 1]);
      at = part.to;
    }
    text += sql.slice(at, term.to);
    if (!sides.has(term)) return text;
    return before?.word === 'in' ? rowsInOurForm(text) : inOurForm(text);
  };
  return write({ from: 0, to: sql.length, word: '', parts: terms });
}

/** Leaves all that is no date as it is. */
function inOurForm(operand: string): string {
  const isDate = `(${operand}) glob '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]*'`;
  const converted = `coalesce(strftime('%Y-%m-%dT%H:%M:%fZ', ${operand}), replace(${operand}, ' ', 'T'))`;
  return ` iif(${isDate}, ${converted}, ${operand}) `;
}

function rowsInOurForm(subquery: string): string {
  return `(with "compared rows"(one) as ${subquery} select ${inOurForm('one')} from "compared rows")`;
}

/** The operands of each comparison that may mix forms. A time column may also meet another form through an alias. */
function comparisonsIn(terms: readonly Term[]): readonly (readonly Term[])[] {
  return terms.flatMap((term, at) => {
    const operands = operandsAround(terms, at);
    const isOrdering = ORDERINGS.includes(term.word) || term.word === 'between';
    const mayMix = (one: Term) => hasOtherForm(one) || (isOrdering && has(one, [TIME_COLUMN]));
    const isComparison = operands.every(isOperand) && !operands.some(isRowValue) && operands.some(mayMix);
    return [...(isComparison ? [operands] : []), ...comparisonsIn(term.parts)];
  });
}

function operandsAround(terms: readonly Term[], at: number): readonly (Term | undefined)[] {
  const word = terms[at]?.word ?? '';
  if (ORDERINGS.includes(word) || EQUALITIES.includes(word)) return [terms[at - 1], terms[at + 1]];
  const left = terms[at - (terms[at - 1]?.word === 'not' ? 2 : 1)];
  if (word === 'between') return terms[at + 2]?.word === 'and' ? [left, terms[at + 1], terms[at + 3]] : [];
  if (word === 'in') return operandsOfIn(left, terms[at + 1]);
  if (word === 'is') {
    const right = terms.slice(at + 1).find((one) => !AFTER_IS.includes(one.word));
    return TRUTHS.includes(right?.word ?? '') ? [] : [left, right];
  }
  if (word !== 'case' || terms[at + 2]?.word !== 'when' || terms[at + 1]?.word === 'when') return [];
  return terms.filter((_, index) => ['case', 'when'].includes(terms[index - 1]?.word ?? ''));
}

/** A subquery may have another form only in its own conditions, so the left side has to be a time. */
function operandsOfIn(left: Term | undefined, right: Term | undefined): readonly (Term | undefined)[] {
  if (left === undefined || right?.parts[0]?.word !== '(') return [];
  if (!isSubquery(right)) return [left, ...right.parts.filter(isOperand)];
  return has(left, [TIME_COLUMN, ...OTHER_FORMS]) ? [left, right] : [];
}

function isSubquery({ parts }: Term): boolean {
  return ['select', 'with', 'values'].includes(parts[1]?.word ?? '');
}

/** As in `(key, time) > ('a', '2027')`. */
function isRowValue(term: Term): boolean {
  return term.parts[0]?.word === '(' && !isSubquery(term) && term.parts.some(isComma);
}

function isComma({ word }: Term): boolean {
  return word === ',';
}

function hasOtherForm(term: Term): boolean {
  return has(term, OTHER_FORMS);
}

function has({ word, parts }: Term, patterns: readonly RegExp[]): boolean {
  return patterns.some((pattern) => pattern.test(word)) || parts.some((part) => has(part, patterns));
}
