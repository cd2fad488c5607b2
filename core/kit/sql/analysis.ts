/**
 * Follows the names of a `select` through its tables, aliases and subqueries, so that each comparison knows what it compares. It applies
 * the rules of `comparisons.ts` to the statement's text. SQLite has accepted the statement before. Source: sqlite.org/lang_select.html.
 */

import { type ColumnType, foldedName } from './columns.ts';
import { type Column, compareByName } from './comparisons.ts';
import { expressionsIn, type Names } from './expressions.ts';
import { commonKind, type Kind, kindOfType } from './kinds.ts';
import { isSubquery, nameOfTerm, Statement, splitAt, type Term, unquoted } from './tokens.ts';

export interface Schema {
  /** @throws QueryError for a table that statements may not read */
  columnsOf(table: string): readonly Column[];
  kindOfParameter(name: string): Kind;
}

export interface Analysis {
  /** What SQLite has to run. */
  readonly sql: string;
  /** Of the result's columns. */
  readonly kinds: readonly Kind[];
  readonly usesNow: boolean;
}

/** It changes the statement's text. @throws QueryError */
export function analyze(statement: Statement, schema: Schema): Analysis {
  const whole = { statement, schema, usesNow: false };
  const kinds = new Scope(whole, null).kindsOfSelect(statement.terms);
  return { sql: statement.text, kinds, usesNow: whole.usesNow };
}

/** Applies the rules to an expression over some columns. @throws QueryError */
export function rewrittenExpression(
  sql: string,
  columns: readonly { readonly name: string; readonly type: ColumnType }[],
): string {
  const [before, after] = ['select (', '\n) from t'];
  const known = columns.map(({ name, type }) => ({ name: foldedName(name), kind: kindOfType(type) }));
  const schema: Schema = { columnsOf: () => known, kindOfParameter: () => 'any' };
  return analyze(new Statement(before + sql + after), schema).sql.slice('select '.length, -' from t'.length);
}

interface Whole {
  readonly statement: Statement;
  readonly schema: Schema;
  usesNow: boolean;
}

/** A table or a subquery after `from`. */
interface Source {
  readonly name: string;
  readonly columns: readonly Column[];
  /** The columns that `using` or `natural` share with an earlier source. `*` leaves them out. */
  readonly shared: readonly string[];
}

const COMPOUNDS = ['union', 'intersect', 'except'];
const CLAUSES = ['where', 'group', 'having', 'order', 'limit'];
const JOIN_WORDS = ['natural', 'left', 'right', 'full', 'outer', 'inner', 'cross'];

/** The names that one `with` or one `select` adds to those around it. */
class Scope implements Names {
  readonly #whole: Whole;
  readonly #outer: Scope | null;
  /** What `with` defines. Each is read once, when it is first needed, because it may name a later one. */
  readonly #tables = new Map<string, () => readonly Column[]>();
  readonly #sources: Source[] = [];
  #results: readonly Column[] = [];

  constructor(whole: Whole, outer: Scope | null) {
    this.#whole = whole;
    this.#outer = outer;
  }

  get statement(): Statement {
    return this.#whole.statement;
  }

  kindOfColumn(path: readonly string[]): Kind | undefined {
    const [name, table] = [path.at(-1), path.at(-2)];
    const sources = this.#sources.filter((source) => table === undefined || source.name === table);
    const columns = [...sources.flatMap(({ columns }) => columns), ...(table === undefined ? this.#results : [])];
    return columns.find((column) => column.name === name)?.kind ?? this.#outer?.kindOfColumn(path);
  }

  kindOfParameter(name: string): Kind {
    return this.#whole.schema.kindOfParameter(name);
  }

  kindsOfSelect(terms: readonly Term[]): readonly Kind[] {
    return this.#select(terms).map(({ kind }) => kind);
  }

  kindsOfTable(name: string): readonly Kind[] {
    return this.#table(name).map(({ kind }) => kind);
  }

  noteNow(): void {
    this.#whole.usesNow = true;
  }

  #table(name: string): readonly Column[] {
    const defined = this.#tables.get(foldedName(name));
    if (defined !== undefined) return defined();
    return this.#outer === null ? this.#whole.schema.columnsOf(name) : this.#outer.#table(name);
  }

  /** @param onFirst  gets the columns before the first `union`, which a recursive table needs to read itself */
  #select(terms: readonly Term[], onFirst?: (columns: readonly Column[]) => void): readonly Column[] {
    const scope = new Scope(this.#whole, this);
    const start = terms.findIndex(({ word }) => word === 'select' || word === 'values');
    if (start > 0) for (const one of splitAt(terms.slice(1, start), ',')) scope.#define(one);
    const selects = splitAt(terms.slice(start), ...COMPOUNDS).map((one, at) => {
      const columns = new Scope(this.#whole, scope).#simpleSelect(one[0]?.word === 'all' ? one.slice(1) : one);
      if (at === 0) onFirst?.(columns);
      return columns;
    });
    return united(selects);
  }

  /** `[recursive] name [(columns)] as [[not] materialized] (select)` */
  #define(terms: readonly Term[]): void {
    const [name, list] = terms[0]?.word === 'recursive' ? terms.slice(1) : terms;
    const names = (list?.parts ?? []).filter(({ word }) => word !== ',').map(nameOfTerm);
    const named = (columns: readonly Column[]) => columns.map((one, at) => ({ ...one, name: names[at] ?? one.name }));
    const become = (columns: readonly Column[]): readonly Column[] => {
      this.#tables.set(nameOfTerm(name), () => columns);
      return columns;
    };
    // Its later rows may have their times in another form than the first.
    const onFirst = (columns: readonly Column[]) =>
      become(named(columns).map((one) => (one.kind === 'time' ? { ...one, kind: 'datetime' } : one)));
    this.#tables.set(nameOfTerm(name), () => {
      become([]);
      return become(named(this.#select(terms.at(-1)?.parts ?? [], onFirst)));
    });
  }

  #simpleSelect([verb, ...terms]: readonly Term[]): readonly Column[] {
    if (verb?.word === 'values') return united(terms.filter(({ word }) => word === '(').map((row) => this.#row(row)));
    const end = terms.findIndex((_, at) => beginsClause(terms, at));
    const head = end < 0 ? terms : terms.slice(0, end);
    const from = head.findIndex(({ word }, at) => word === 'from' && head[at - 1]?.word !== 'distinct');
    const conditions = from < 0 ? [] : this.#from(head.slice(from + 1));
    const results = splitAt(from < 0 ? head : head.slice(0, from), ',');
    this.#results = results.flatMap((one) => this.#resultColumns(one));
    for (const clause of [...conditions, terms.slice(head.length)]) expressionsIn(clause, this);
    return this.#results;
  }

  #row({ parts }: Term): readonly Column[] {
    return expressionsIn(parts, this).map(({ kind }, at) => ({ name: `column${at + 1}`, kind }));
  }

  #resultColumns(terms: readonly Term[]): readonly Column[] {
    const last = terms.at(-1);
    if (last?.word === '*') {
      if (terms.at(-2)?.word === '.')
        return this.#sources.find(({ name }) => name === nameOfTerm(terms.at(-3)))?.columns ?? [];
      return this.#sources.flatMap(({ columns, shared }) => columns.filter(({ name }) => !shared.includes(name)));
    }
    const [expression] = expressionsIn(terms, this);
    if (expression === undefined) return [];
    const { kind, name = foldedName(expression.text) } = expression;
    return [expression.last === last?.last ? { name, kind } : { name: nameOfTerm(last), kind, expression }];
  }

  /** Adds the sources. @returns the expressions among them, which may name any source or result */
  #from(terms: readonly Term[]): readonly (readonly Term[])[] {
    const expressions: (readonly Term[])[] = [];
    let isNatural = false;
    for (const joined of splitAt(terms, ',', 'join')) {
      const end = joined.findIndex(({ word }, at) => at > 0 && ['on', 'using', ...JOIN_WORDS].includes(word));
      const [source, rest] = end < 0 ? [joined, []] : [joined.slice(0, end), joined.slice(end)];
      const using = rest[0]?.word === 'using' ? (rest[1]?.parts ?? []).map(nameOfTerm) : [];
      expressions.push(...this.#source(source, (name) => isNatural || using.includes(name)));
      if (rest[0]?.word === 'on') expressions.push(rest.slice(1));
      isNatural = rest.slice(-3).some(({ word }) => word === 'natural');
    }
    return expressions;
  }

  /** `([schema.]table [(arguments)] | (select) | (sources)) [[as] alias] [indexed by name | not indexed]` */
  #source(terms: readonly Term[], isJoinedBy: (column: string) => boolean): readonly (readonly Term[])[] {
    const hasSchema = terms[1]?.word === '.';
    const [table, ...rest] = hasSchema ? terms.slice(2) : terms;
    if (table === undefined) return [];
    const alias = rest.find(({ word }) => word !== '(' && word !== 'as');
    const name = nameOfTerm(alias === undefined || ['indexed', 'not'].includes(alias.word) ? table : alias);
    if (table.word === '(' && !isSubquery(table)) {
      const before = this.#sources.length;
      const expressions = this.#from(table.parts);
      const columns = this.#sources.slice(before).flatMap((source) => source.columns);
      this.#sources.push({ name, columns, shared: columns.map((column) => column.name) });
      return expressions;
    }
    // A subquery sees the names around this select, but not its other sources.
    const around = this.#outer ?? this;
    const stored = () => (hasSchema ? this.#whole.schema.columnsOf(unquoted(table)) : this.#table(unquoted(table)));
    const columns = table.word === '(' ? around.#select(table.parts) : stored();
    const earlier = this.#sources.flatMap((source) => source.columns);
    const shared = columns.flatMap((one) => {
      const { name } = one;
      const other = isJoinedBy(name) ? earlier.find((column) => column.name === name) : undefined;
      if (other !== undefined) compareByName(other, one);
      return other === undefined ? [] : [name];
    });
    this.#sources.push({ name, columns, shared });
    return rest[0]?.word === '(' ? [rest[0].parts] : [];
  }
}

/** `window` may also be a name. */
function beginsClause(terms: readonly Term[], at: number): boolean {
  const word = terms[at]?.word ?? '';
  return CLAUSES.includes(word) || (word === 'window' && terms[at + 2]?.word === 'as' && terms[at + 3]?.word === '(');
}

/** The first select names the columns. */
function united(selects: readonly (readonly Column[])[]): readonly Column[] {
  const kindAt = (at: number) => commonKind(selects.map((columns) => columns[at]?.kind ?? 'any'));
  return (selects[0] ?? []).map((column, at) => ({ ...column, kind: kindAt(at) }));
}
