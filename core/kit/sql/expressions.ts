/**
 * Reads the expressions of a statement with SQLite's precedence, finds their kinds, and hands each comparison to `compare`. SQLite has
 * accepted the statement before, so this reports no syntax error. Source: sqlite.org/lang_expr.html.
 */

import { isLargeInteger } from './columns.ts';
import { type Comparison, checkArithmetic, compare, type Operand } from './comparisons.ts';
import { commonKind, type Kind, kindOfCall, kindOfString } from './kinds.ts';
import { isSubquery, nameOfTerm, type Span, type Statement, splitAt, type Term, unquoted } from './tokens.ts';

/** What the names mean at one place of a statement. */
export interface Names {
  readonly statement: Statement;
  /** @param path  such as `['f', 'time']` */
  kindOfColumn(path: readonly string[]): Kind | undefined;
  kindOfParameter(name: string): Kind;
  kindsOfSelect(terms: readonly Term[]): readonly Kind[];
  kindsOfTable(name: string): readonly Kind[];
  noteNow(): void;
}

export interface Expression extends Operand, Span {
  /** Only of a row value, such as `(key, time)`. */
  readonly row?: readonly Operand[];
  /** Only of a column. */
  readonly name?: string;
}

const LEVELS = [
  'or',
  'and',
  'not',
  '= == != <> is in between like glob regexp match isnull notnull',
  '< <= > >=',
  'escape',
  '& | << >>',
  '+ -',
  '* / %',
  '|| -> ->>',
  'collate',
];
const PRECEDENCE = new Map(LEVELS.flatMap((words, at) => words.split(' ').map((word) => [word, at + 1] as const)));
const [NOT, EQUALITY, ORDER, UNARY] = [3, 4, 5, LEVELS.length + 1];
const ARITHMETIC = ['+', '-', '*', '/', '%'];
/** These stand between the expressions of a clause. */
const CONNECTIVES = new Set(', * all distinct where group having order by limit as and'.split(' '));
/** Without a time, they take the present one. */
const ARGUMENTS_BEFORE_TIME: Readonly<Record<string, number>> = {
  date: 0,
  time: 0,
  datetime: 0,
  julianday: 0,
  unixepoch: 0,
  strftime: 1,
};

/** Reads any run of clauses, such as `where … order by …`. */
export function expressionsIn(terms: readonly Term[], names: Names): Expression[] {
  return new ExpressionReader(terms, names).all();
}

class ExpressionReader {
  readonly #terms: readonly Term[];
  readonly #names: Names;
  #at = 0;

  constructor(terms: readonly Term[], names: Names) {
    this.#terms = terms;
    this.#names = names;
  }

  all(): Expression[] {
    const all: Expression[] = [];
    while (this.#at < this.#terms.length) {
      if (CONNECTIVES.has(this.#word())) this.#at += 1;
      else all.push(this.#expression(0));
    }
    return all;
  }

  /** Reads as far as the operators bind more tightly than `level`. */
  #expression(level: number): Expression {
    let left = this.#operand();
    for (;;) {
      const isNegated = this.#word() === 'not';
      const operator = this.#word(Number(isNegated));
      const precedence = isNegated ? EQUALITY : (PRECEDENCE.get(operator) ?? 0);
      if (precedence <= level) return left;
      this.#at += isNegated ? 2 : 1;
      left = this.#ended(left.first, this.#operation(left, operator, precedence));
    }
  }

  #operation(left: Expression, operator: string, precedence: number): Kind {
    switch (operator) {
      case 'isnull':
      case 'notnull':
      case 'null':
        return 'boolean';
      case 'collate':
        this.#at += 1;
        return left.kind;
      case 'in':
        compareRows([left.row ?? [left], ...this.#candidates(left)], 'equality');
        return 'boolean';
      case 'between': {
        const lower = this.#expression(NOT);
        // The frame of a window has this word too.
        if (this.#takes('and')) compareAll([left, lower, this.#expression(precedence)], 'between');
        return 'boolean';
      }
      case 'is':
        for (const word of ['not', 'distinct', 'from']) this.#takes(word);
    }
    const right = this.#expression(precedence);
    if (precedence === ORDER) compareAll([left, right], 'order');
    else if (/^(?:==?|!=|<>|is)$/.test(operator)) compareAll([left, right], 'equality');
    else if (ARITHMETIC.includes(operator)) [left, right].forEach(checkArithmetic);
    if (precedence <= ORDER) return 'boolean';
    if (operator.startsWith('->')) return 'any';
    return operator === '||' ? 'string' : 'number';
  }

  /** The rows after `in`. */
  #candidates(left: Expression): readonly (readonly Operand[])[] {
    const term = this.#next();
    if (isSubquery(term)) return [this.#columnsOf(term, this.#names.kindsOfSelect(term.parts))];
    if (term.word === '(') return expressionsIn(term.parts, this.#names).map((one) => (left.row && one.row) ?? [one]);
    const table = this.#takes('.') ? this.#next() : term;
    if (this.#word() === '(') expressionsIn(this.#next().parts, this.#names);
    const span = this.#ended(term.first, 'any');
    return [this.#columnsOf(span, this.#names.kindsOfTable(unquoted(table)))];
  }

  /** The columns of a subquery or a table. To wrap one, it puts another select around them. */
  #columnsOf(span: Span, kinds: readonly Kind[]): readonly Operand[] {
    const { statement } = this.#names;
    const names = kinds.map((_, at) => `c${at}`);
    return kinds.map((kind, at) => ({
      kind,
      text: 'the column',
      wrap(before, after) {
        const columns = names.with(at, `${before}c${at}${after}`);
        const rows = `"compared ${span.first} ${at}"`;
        statement.wrap(span, `(with ${rows}(${names}) as (select * from `, `) select ${columns} from ${rows})`);
      },
    }));
  }

  #operand(): Expression {
    const term = this.#next();
    const { word, first } = term;
    const parameter = this.#names.statement.parameters.get(first);
    if (parameter !== undefined) return this.#ended(first, this.#names.kindOfParameter(parameter));
    if (word === '(') return this.#parentheses(term);
    if (word === 'case') return this.#ended(first, this.#case());
    if (word === 'null') return this.#ended(first, 'null');
    if (/^\.?\d/.test(word)) return this.#ended(first, isLargeInteger(word) ? 'largeInteger' : 'number');
    if (word.startsWith("'") && this.#word() !== '.') return this.#string(term);
    if (['not', '+', '-', '~'].includes(word)) return this.#ended(first, this.#unary(word));
    if (this.#word() === '(' && word !== 'exists') return this.#ended(first, this.#call(nameOfTerm(term)));
    if (word === 'exists') {
      this.#operand();
      return this.#ended(first, 'boolean');
    }
    if (!/^current_(?:date|time|timestamp)$/.test(word)) return this.#column(term);
    this.#names.noteNow();
    return this.#ended(first, kindOfCall(word, []));
  }

  #string(term: Term): Expression {
    const literal = unquoted(term);
    if (/^(?:now|subsec|subsecond)$/i.test(literal)) this.#names.noteNow();
    return { ...this.#ended(term.first, kindOfString(literal)), literal };
  }

  #unary(operator: string): Kind {
    const operand = this.#expression(operator === 'not' ? NOT : UNARY);
    if (operator === 'not') return 'boolean';
    if (operator === '+' || operand.kind === 'largeInteger') return operand.kind;
    checkArithmetic(operand);
    return 'number';
  }

  #column(term: Term): Expression {
    const path = [nameOfTerm(term)];
    while (this.#takes('.')) path.push(nameOfTerm(this.#next()));
    const kind = this.#names.kindOfColumn(path) ?? (['true', 'false'].includes(term.word) ? 'boolean' : 'any');
    return { ...this.#ended(term.first, kind), name: path.at(-1) ?? '' };
  }

  #parentheses(term: Term): Expression {
    if (isSubquery(term)) {
      const kinds = this.#names.kindsOfSelect(term.parts);
      const whole = this.#ended(term.first, kinds[0] ?? 'any');
      return kinds.length > 1 ? { ...whole, row: this.#columnsOf(term, kinds) } : whole;
    }
    const row = expressionsIn(term.parts, this.#names);
    const whole = this.#ended(term.first, row[0]?.kind ?? 'any');
    return row.length > 1 ? { ...whole, row } : { ...row[0], ...whole };
  }

  #case(): Kind {
    const subject = this.#word() === 'when' ? undefined : this.#expression(0);
    const [conditions, results]: [Expression[], Expression[]] = [[], []];
    while (this.#takes('when')) {
      conditions.push(this.#expression(0));
      this.#takes('then');
      results.push(this.#expression(0));
    }
    if (this.#takes('else')) results.push(this.#expression(0));
    this.#takes('end');
    if (subject !== undefined) compareAll([subject, ...conditions], 'equality');
    return commonKind(results.map(({ kind }) => kind));
  }

  #call(name: string): Kind {
    const { parts } = this.#next();
    if (name === 'cast') return this.#cast(parts);
    const args = splitAt(parts, ',').flatMap((one) => expressionsIn(one, this.#names).slice(0, 1));
    if (this.#word(1) === '(' && this.#takes('filter')) expressionsIn(this.#next().parts, this.#names);
    if (this.#word(1) !== '' && this.#takes('over')) expressionsIn(this.#next().parts, this.#names);
    if (ARGUMENTS_BEFORE_TIME[name] === args.length) this.#names.noteNow();
    const kinds = args.map(({ kind }) => kind);
    // With several arguments, these compare.
    if (['min', 'max'].includes(name) && kinds.includes('time')) compare(args, 'order');
    if (name === 'nullif' && kinds[0] === 'time') compare(args, 'equality');
    return kindOfCall(name, kinds, args[0]?.literal);
  }

  #cast(parts: readonly Term[]): Kind {
    const as = parts.findLastIndex(({ word }) => word === 'as');
    const [operand] = expressionsIn(parts.slice(0, as), this.#names);
    const isText = parts.slice(as).some(({ word }) => /char|clob|text/.test(word));
    if (!isText) return 'number';
    return operand?.kind === 'time' || operand?.kind === 'datetime' ? operand.kind : 'string';
  }

  /** The expression from the token `first` to the last one that was read. */
  #ended(first: number, kind: Kind): Expression {
    const { statement } = this.#names;
    const span = { first, last: (this.#terms[this.#at - 1] ?? this.#terms.at(-1))?.last ?? first };
    const text = span.last - first < 20 ? statement.textOf(span) : '(…)';
    return { ...span, kind, text, wrap: (before, after) => statement.wrap(span, before, after) };
  }

  #word(ahead = 0): string {
    return this.#terms[this.#at + ahead]?.word ?? '';
  }

  #next(): Term {
    return this.#terms[this.#at++] ?? { first: -1, last: -1, text: 'null', word: 'null', parts: [] };
  }

  #takes(word: string): boolean {
    const isNext = this.#word() === word;
    if (isNext) this.#at += 1;
    return isNext;
  }
}

function compareAll(expressions: readonly Expression[], comparison: Comparison): void {
  compareRows(
    expressions.map((one) => one.row ?? [one]),
    comparison,
  );
}

/** Row values are compared column by column. */
function compareRows(rows: readonly (readonly Operand[])[], comparison: Comparison): void {
  for (const at of rows[0]?.keys() ?? [])
    compare(
      rows.flatMap((row) => row[at] ?? []),
      comparison,
    );
}
