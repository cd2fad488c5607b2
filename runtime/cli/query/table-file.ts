/** Reads declared tables and summaries in the app's own file. The command runs on the app's machine, so it copies nothing. */

import type { DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { messageOf } from '../../../core/kit/errors.ts';
import { DECLARED_TYPES, quoted } from '../../../core/kit/sql/columns.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { readCatalog } from '../../tables/catalog.ts';
import { ask } from '../base/asking.ts';
import type { DeclaredSource } from './names.ts';

/** Only a writer that opens or closes the file locks readers out. */
const LOCK_WAIT_MS = 5000;

export class TableFile {
  readonly #client: AdminClient;
  readonly #database: DatabaseSync;
  #isAttached = false;

  constructor(client: AdminClient, database: DatabaseSync) {
    this.#client = client;
    this.#database = database;
  }

  /** Waits until these tables have all earlier writes. */
  async attach(sources: readonly DeclaredSource[]): Promise<void> {
    const { file } = await ask(this.#client, 'tables.sync', { names: sources.map(({ name }) => name) });
    if (file === null) throw new Error('the app has just removed its tables');
    // A file that was damaged has been replaced under the same name.
    if (this.#isAttached) this.#database.exec('detach tables');
    this.#isAttached = true;
    try {
      this.#database.exec(`pragma busy_timeout = ${LOCK_WAIT_MS}`);
      this.#database.prepare('attach ? as tables').run(`${pathToFileURL(file)}?mode=ro`);
    } catch (cause) {
      const advice = "Run it on the app's machine, as the app's user";
      throw new Error(`query cannot read the tables in ${file}: ${messageOf(cause)}. ${advice}`, { cause });
    }
  }

  /** Begins a transaction in which these tables are whole. It lasts as long as the statement. */
  async begin(sources: readonly DeclaredSource[]): Promise<void> {
    for (;;) {
      await this.attach(sources);
      this.#database.exec('begin');
      const built = readCatalog(this.#database).flatMap(({ name, isBuilt }) => (isBuilt ? name : []));
      if (sources.every(({ name }) => built.includes(name))) return;
      // A build has begun since the app's response.
      this.#database.exec('rollback');
    }
  }

  /** For `--into`. @returns how many rows each has, all from the same moment */
  async copy(sources: readonly DeclaredSource[]): Promise<Map<DeclaredSource, number>> {
    await this.begin(sources);
    const counts = new Map<DeclaredSource, number>();
    for (const source of sources) {
      const table = quoted(source.name);
      const columns = source.columns.map(({ name, type }) => `${quoted(name)} ${DECLARED_TYPES[type]}`);
      const names = source.columns.map(({ name }) => quoted(name));
      this.#database.exec(`create table main.${table} (${columns.join(', ')})`);
      const { changes } = this.#database
        .prepare(`insert into main.${table} select ${names} from tables.${table}`)
        .run();
      counts.set(source, Number(changes));
    }
    this.#database.exec('commit');
    return counts;
  }
}
