/** Gives each topic, table and history its name in SQL, and explains a name that means none. */

import type { TableColumn } from '../../../core/events/tables/spec.ts';
import type { TableStatus } from '../../../core/events/tables/status.ts';
import { nearestNames } from '../../../core/kit/nearest-name.ts';
import { foldedName, writtenName } from '../../../core/kit/sql/columns.ts';
import type { QuerySource } from '../../app/api/requests/query-requests.ts';
import { UsageError } from '../base/asking.ts';

/** The command copies its rows. */
export interface CopiedSource extends QuerySource {
  readonly sqlName: string;
}

/** A SQL table or a summary, which the app keeps in its own file. */
export interface DeclaredSource {
  readonly kind: 'SQL table' | 'summary';
  readonly name: string;
  readonly sqlName: string;
  readonly columns: readonly TableColumn[];
}

export type NamedSource = CopiedSource | DeclaredSource;

export function isDeclared(source: NamedSource): source is DeclaredSource {
  return 'columns' in source;
}

export class Names {
  readonly all: readonly NamedSource[];
  /** The same sources under the names that are not listed, so that your statements still work after a rename. */
  readonly #aliases: readonly NamedSource[];
  readonly #inMemory: readonly string[];

  /**
   * A pipeline often has the name of its topic. Then neither gets that name, so that no statement silently reads the wrong one. A declared
   * table always keeps its name, so that a statement means the same as in the app.
   */
  constructor(sources: readonly QuerySource[], tables: readonly TableStatus[]) {
    const declared = tables.flatMap(({ name, columns, summaries }): DeclaredSource[] => [
      { kind: 'SQL table', name, sqlName: name, columns },
      ...summaries.map((summary) => ({ ...summary, kind: 'summary' as const, sqlName: summary.name })),
    ]);
    // Several pools may report the same one.
    const distinct = [...new Map(sources.map((one) => [`${one.name}:${one.kind}`, one])).values()];
    const stored = distinct
      .filter(({ isInMemory }) => !isInMemory)
      .sort((a, b) => (usualName(a) < usualName(b) ? -1 : 1));
    this.#inMemory = distinct.flatMap(({ name, isInMemory }) => (isInMemory ? name : []));
    const copied = stored.map((source) => {
      const namesakes = stored.filter((one) => isSame(usualName(one), usualName(source)));
      const isHidden = declared.some(({ name }) => isSame(name, usualName(source)));
      if (namesakes.length === 1 && !isHidden) return { ...source, sqlName: usualName(source) };
      const alike = namesakes.filter(({ kind }) => kind === source.kind);
      const number = alike.length === 1 ? '' : alike.indexOf(source) + 1;
      return { ...source, sqlName: `${usualName(source)}:${source.kind}${number}` };
    });
    this.all = [...declared, ...copied];
    this.#aliases = stored.flatMap((source) => aliasesOf(source).map((sqlName) => ({ ...source, sqlName })));
  }

  /** @throws UsageError */
  find(name: string): NamedSource {
    const found = this.all.find(({ sqlName }) => isSame(sqlName, name));
    if (found !== undefined) return found;
    const namesakes = this.all.filter((one) => isSame(usualName(one), name)).map(({ sqlName }) => sqlName);
    if (namesakes.length > 0) throw new UsageError(`${name} has several meanings: write ${choiceOf(namesakes)}`);
    const [alias, other] = this.#aliases.filter(({ sqlName }) => isSame(sqlName, name));
    if (alias !== undefined && other === undefined) return alias;
    if (this.#inMemory.includes(name))
      throw new UsageError(`topic ${name} keeps no past events: give it the propagator log or kafka`);
    throw new UsageError(`there is no topic or table ${name}. ${this.adviceFor(name)}`);
  }

  /** For an error near a character that only a quoted name may have. */
  unquotedIn(sql: string): string | null {
    const isUnquoted = ({ sqlName }: NamedSource) => /\W/.test(sqlName) && sql.includes(` ${sqlName}`);
    return this.all.findLast(isUnquoted)?.sqlName ?? null;
  }

  adviceFor(name: string): string {
    const names = this.all.map(({ sqlName }) => sqlName);
    const parts = names.filter((one) => one.startsWith(`${name}/`) || one.endsWith(`/${name}`));
    const near = parts.length > 0 ? parts : nearestNames(name, names);
    return near.length > 0 ? `Did you mean ${choiceOf(near)}?` : 'Without a statement, query lists the names';
  }
}

function usualName({ name, kind }: QuerySource | DeclaredSource): string {
  return kind === 'history' ? `${name}/history` : name;
}

/** A rename can end a clash of two names, so each name also works with its kind. */
function aliasesOf(source: QuerySource): readonly string[] {
  const former = (source.formerNames ?? []).map((name) => usualName({ ...source, name }));
  return [...former, ...[usualName(source), ...former].map((name) => `${name}:${source.kind}`)];
}

function isSame(a: string, b: string): boolean {
  return foldedName(a) === foldedName(b);
}

export function choiceOf(names: readonly string[]): string {
  return names.map(writtenName).join(' or ');
}
