/** The entry to this folder. It loads the rest, and so SQLite and the threads, only once a table is declared. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Observable } from 'rxjs';
import type { TablesStatus } from '../../core/events/tables/status.ts';
import { observeLater } from '../kit/observe-later.ts';
import { runtimeClosedError } from '../kit/runtime-closed.ts';
import type { SqlAnswer } from '../kit/sql/answers.ts';
import type { SqlRequest } from '../kit/sql/requests.ts';
import type { Config } from '../pipelines/base/config/pipeline-config.ts';
import type { TableAccess, TablesErase } from '../pipelines/lifecycle/table-access.ts';
import type { Pipelines } from '../pipelines/pipelines.ts';
import type { Query } from './live-queries.ts';
import type { SqlTables, TablesOptions } from './sql-tables.ts';
import { undeclared } from './undeclared.ts';

/** No pipeline, and so no other store, can have this name. */
const FOLDER = '@tables';

interface AppTablesOptions extends Omit<TablesOptions, 'root'> {
  readonly storeDirectory: string | null;
  /** Whether the tables are this process's own, so that it needs them only if it is asked. */
  readonly isPrivate: boolean;
}

export class AppTables implements TableAccess {
  /** A statement that was running at the close. Until it ends, the process cannot exit. */
  leftRunning: string | undefined;
  readonly #options: TablesOptions;
  readonly #started = Promise.withResolvers<void>();
  #code: typeof import('./sql-tables.ts') | undefined;
  #pipelines: Pipelines | undefined;
  #tables: SqlTables | null = null;
  /** That of tables which a reload has removed. */
  #removing: Promise<void> | undefined;
  #isWanted: boolean;
  #isClosed = false;

  constructor({ storeDirectory, isPrivate, ...options }: AppTablesOptions) {
    this.#isWanted = !isPrivate;
    this.#options = { ...options, root: storeDirectory && join(storeDirectory, FOLDER) };
  }

  async check({ tables }: Config, origin: string): Promise<void> {
    if (tables === undefined) return;
    const [code, { checkExpressions }] = await Promise.all([
      import('./sql-tables.ts'),
      import('./computed-columns.ts'),
    ]);
    checkExpressions(tables, origin);
    this.#code = code;
  }

  /** Call it once the topics are open. */
  async open(pipelines: Pipelines): Promise<void> {
    this.#pipelines = pipelines;
    // A file from the last run may have keys that were erased since.
    const { root } = this.#options;
    if (root !== null && existsSync(root))
      this.#isWanted ||= (await import('./table-folders.ts')).hasUnusedFolder(root);
    await this.follow();
    // A process without pipelines may only be a script beside the app.
    if (this.#tables === null && pipelines.config.pipelines.length > 0) await this.#clearUnused();
  }

  /** Lets queries in. Call it once the start has finished an erase that the last run began. */
  start(): void {
    this.#started.resolve();
  }

  async follow(): Promise<void> {
    const pipelines = this.#pipelines;
    if (pipelines === undefined || this.#isClosed) return;
    if (pipelines.config.tables === undefined) {
      this.#removing = this.#tables?.close('delete');
      this.#tables = null;
      await this.#removing;
    } else if (this.#tables !== null) this.#tables.follow();
    else this.#openIfWanted();
  }

  async erase(request: TablesErase): Promise<void> {
    await this.#tables?.erase(request);
    await this.#clearUnused();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.leftRunning = this.#tables?.statements.oldest;
    this.#started.resolve();
    await Promise.all([this.#tables?.close('keep'), this.#removing]);
  }

  async query(query: Query): Promise<SqlAnswer> {
    return (await (await this.#required(query.request)).query(query)).answer;
  }

  observe(query: Query): Observable<SqlAnswer> {
    return observeLater(
      () => this.#required(query.request),
      (tables) => tables.observe(query),
    );
  }

  /** See `SqlTables.sync`. Null without tables. */
  async sync(names?: readonly string[]): Promise<string | null> {
    return (await (await this.#asked())?.sync(names)) ?? null;
  }

  status(): TablesStatus {
    const declared = this.#pipelines?.config.tables;
    return this.#tables?.status() ?? (declared && this.#code?.SqlTables.unused(declared)) ?? {};
  }

  /** See `SqlTables.measure`. */
  async measure(): Promise<void> {
    await this.#tables?.measure();
  }

  async #required({ sql }: SqlRequest): Promise<SqlTables> {
    const tables = await this.#asked();
    if (tables !== null) return tables;
    throw this.#isClosed ? runtimeClosedError() : undeclared(/\bfrom\s+["`[]?(\w+)/i.exec(sql)?.[1] ?? 'orders', []);
  }

  async #asked(): Promise<SqlTables | null> {
    await this.#started.promise;
    this.#isWanted = true;
    this.#openIfWanted();
    return this.#tables;
  }

  #openIfWanted(): void {
    const pipelines = this.#pipelines;
    if (this.#isWanted && !this.#isClosed && pipelines?.config.tables !== undefined && this.#code !== undefined)
      this.#tables ??= new this.#code.SqlTables(pipelines, this.#options);
  }

  async #clearUnused(): Promise<void> {
    const { root } = this.#options;
    if (root !== null && existsSync(root)) (await import('./table-folders.ts')).clearUnusedFolders(root);
  }
}
