/**
 * The SQL tables of one process: it opens their file, gives each a follower, and answers statements.
 *
 * Whatever goes wrong with the file has one remedy: it is opened again, or deleted and built again. Callers wait for that.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Observable } from 'rxjs';
import type { Remark } from '../../core/events/notices/remarks.ts';
import { type TableSettings, TOPIC_SCHEMA } from '../../core/events/tables/settings.ts';
import { readsTopic, specOf, type TableSpec } from '../../core/events/tables/spec.ts';
import type { TableStatus, TablesStatus } from '../../core/events/tables/status.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { SerialQueue } from '../../core/kit/serial-queue.ts';
import { foldedName } from '../../core/kit/sql/columns.ts';
import { QueryError } from '../../core/kit/sql/query-error.ts';
import { fromPlainError } from '../kit/bus/plain-error.ts';
import { monotonicMs } from '../kit/clock.ts';
import { inEmptyContext } from '../kit/empty-context.ts';
import { periodicChecks } from '../kit/periodic-checks.ts';
import { runtimeClosedError } from '../kit/runtime-closed.ts';
import { sharedAbort } from '../kit/shared-abort.ts';
import type { SqlAnswer } from '../kit/sql/answers.ts';
import { resultCodeOf } from '../kit/sql/sqlite-errors.ts';
import type { TablesErase } from '../pipelines/lifecycle/table-access.ts';
import type { Pipelines } from '../pipelines/pipelines.ts';
import { entriesOf, unusedStatus } from './catalog.ts';
import { eraseRows, purge } from './erase.ts';
import { Follower, TableRefusal } from './follower.ts';
import { LiveQueries, type Query, type Result } from './live-queries.ts';
import { StateFeed } from './state-feed.ts';
import { Statements } from './statements.ts';
import { openInMemory, openOnThreads, type TableFile } from './table-file.ts';
import { TopicFeed } from './topic-feed.ts';
import { undeclared } from './undeclared.ts';

const CHECK_MS = 3000;
/** A file that is damaged again and again has a cause that no build removes. */
const REOPENS_MAX = 3;
/** Measuring the bytes reads the whole file, so it gets only this share of the time. */
const MEASURING_SHARE = 0.01;
const KNOWN_STATEMENTS_MAX = 1000;
/** SQLite's primary result codes. Our own statements get `ERROR` and `CONSTRAINT` only from a file that is not as we left it. */
const DAMAGE = Object.values({ ERROR: 1, CORRUPT: 11, CONSTRAINT: 19, NOTADB: 26 });
const DISK_PROBLEMS = new Map<number | null, string>([
  [13, 'the disk is full: free some space'],
  [10, 'its file cannot be read or written: check the disk, its free space and its quota'],
]);

export interface TablesOptions {
  /** Their folder. Null: the process keeps no files. */
  readonly root: string | null;
  readonly restoredFrom: number | undefined;
  /** Whether stored tables that this process lacks may be those of a worker that is away. */
  readonly keepsOthers: boolean;
}

/** One opening of the file, with one configuration. */
interface Opened {
  readonly file: TableFile;
  readonly followers: ReadonlyMap<string, Follower>;
  /** By the name of a table or a summary. */
  readonly owners: ReadonlyMap<string, string>;
}

export class SqlTables {
  /** The status of tables that nobody has opened. */
  static unused(tables: Readonly<Record<string, TableSettings>>): TablesStatus {
    return { tables: Object.entries(tables).map(([name, settings]) => unusedStatus(specOf(name, settings))) };
  }

  readonly statements = new Statements();
  readonly #pipelines: Pipelines;
  readonly #options: TablesOptions;
  readonly #live: LiveQueries;
  /** Openings, erases and the close. */
  readonly #changes = new SerialQueue();
  readonly #closing = sharedAbort();
  /** By statement: the tables that it read last time. */
  readonly #tablesRead = new Map<string, readonly string[]>();
  #file: TableFile | null = null;
  /** Null while it is opened, and after that has failed. */
  #opened: Opened | null = null;
  #opening: Promise<Opened>;
  #openProblem: string | undefined;
  #settings: Readonly<Record<string, TableSettings>> = {};
  #specs: readonly TableSpec[] = [];
  #bytes: ReadonlyMap<string, number> = new Map();
  #measureAtMs = 0;
  #reopenedMs = -Infinity;
  #isPurging = false;

  constructor(pipelines: Pipelines, options: TablesOptions) {
    const { seams, notices } = pipelines.services;
    this.#pipelines = pipelines;
    this.#options = options;
    this.#live = new LiveQueries({
      run: (query, synced) => this.query(query, synced),
      sync: (tables) => this.sync(tables),
      rests: !seams.clock.isVirtual,
    });
    this.#opening = this.#open('keep');
    notices.until(this.#closing.signal)({ list: () => this.#remarks() });
    if (!seams.clock.isVirtual) periodicChecks.add(CHECK_MS, () => this.#check(), this.#closing.signal);
  }

  /** Takes the running configuration. */
  follow(): void {
    const isSame = isDeepStrictEqual(this.#pipelines.config.tables, this.#settings);
    if (isSame) this.#check();
    else this.#opening = this.#open('keep');
  }

  /** @param synced  the tables that need not catch up first @throws QueryError; Error for a table that is stopped */
  query(query: Query, synced: readonly string[] = []): Promise<Result> {
    return this.#withFile((opened) => this.#run(opened, query, synced));
  }

  observe(query: Query): Observable<SqlAnswer> {
    return this.#live.observe(query);
  }

  /** @param names  of tables or summaries. Default: all @returns the path of the file */
  sync(names?: readonly string[]): Promise<string> {
    return this.#withFile(async (opened) => {
      const wanted = new Set(names?.map(foldedName));
      const owners = [...opened.owners].filter(([name]) => names === undefined || wanted.has(foldedName(name)));
      await syncAll(opened, [...new Set(owners.map(([, table]) => table))]);
      return this.#opened === opened ? opened.file.path : null;
    });
  }

  /** Resolves once the file has no bytes of the rows that their sources have erased. */
  async erase(request: TablesErase): Promise<void> {
    // An erase must not leave a key in a table that this process does not follow.
    if (this.#options.keepsOthers) this.#opening = this.#open('keep', 'drop');
    await this.#withFile(async (opened) => {
      const isExternal = ({ spec }: Follower): boolean => this.#pipelines.externalTopic(spec.source) !== undefined;
      await Promise.all(Array.from(opened.followers.values(), (one) => eraseRows(one, request, isExternal(one))));
      await this.#purge(opened);
      return this.#opened === opened || null;
    });
  }

  status(): TablesStatus {
    const tables = this.#specs.map((spec) => this.#statusOf(spec));
    return { tables, statements: this.statements.status() };
  }

  /** Updates the bytes in `status`, unless that would cost too much. Never rejects. */
  async measure(): Promise<void> {
    const startMs = monotonicMs();
    if (this.#opened === null || startMs < this.#measureAtMs) return;
    this.#measureAtMs = Infinity;
    const reply = await this.#opened.file.read(null).catch(() => null);
    if (reply !== null && 'bytes' in reply) this.#bytes = reply.bytes;
    this.#measureAtMs = startMs + (reply !== null && 'bytes' in reply ? reply.runMs : CHECK_MS) / MEASURING_SHARE;
  }

  async close(fate: 'keep' | 'delete'): Promise<void> {
    this.#closing.abort(runtimeClosedError());
    if (fate === 'keep') this.#live.close();
    else this.#live.fail(new QueryError('the tables were removed from the configuration'));
    const stopping = this.#stopFollowers();
    await this.#changes.run(async () => {
      await stopping;
      await this.#closeFile(fate);
    });
  }

  /** @param act  returns null to start over */
  async #withFile<Value>(act: (opened: Opened) => Promise<Value | null>): Promise<Value> {
    for (let reopens = 0; ;) {
      this.#closing.signal.throwIfAborted();
      const opening = this.#opening;
      let opened: Opened | undefined;
      try {
        opened = await opening;
        const value = await act(opened);
        if (value !== null) return value;
      } catch (error) {
        this.#closing.signal.throwIfAborted();
        if (opened !== undefined) this.#onFailure(opened, error);
        if (opening === this.#opening || ++reopens > REOPENS_MAX) throw error;
      }
    }
  }

  async #run(opened: Opened, { request, timeoutMs }: Query, given: readonly string[]): Promise<Result | null> {
    const isCurrent = given.length > 0 && given.every((table) => opened.followers.get(table)?.problem === undefined);
    let synced = isCurrent ? given : await syncAll(opened, this.#tablesRead.get(request.sql) ?? []);
    while (this.#opened === opened) {
      const read = () => opened.file.read({ request, owners: opened.owners, synced });
      const reply = await this.statements.run(request.sql, timeoutMs, read);
      if ('error' in reply) throw this.#explained(fromPlainError(reply.error), opened);
      if (!('outcome' in reply)) break;
      const { tables, usesNow, answer } = reply.outcome;
      if (this.#tablesRead.size >= KNOWN_STATEMENTS_MAX) this.#tablesRead.clear();
      this.#tablesRead.set(request.sql, tables);
      if (answer !== null) return { tables, usesNow, answer, runMs: reply.runMs };
      synced = await syncAll(opened, tables);
    }
    return null;
  }

  #explained(error: Error, { owners }: Opened): Error {
    const { code, missingTable } = propertiesOf(error);
    if (code !== 'QUERY_REFUSED') return error;
    return typeof missingTable === 'string'
      ? undeclared(missingTable, [...owners.keys()])
      : new QueryError(error.message);
  }

  #onFailure(opened: Opened, error: unknown): void {
    if (this.#opened !== opened) return;
    const isDamaged = DAMAGE.includes(resultCodeOf(error) ?? 0);
    if (!isDamaged && opened.file.isUsable) return;
    // A cause that no build removes must not keep the threads busy.
    if (monotonicMs() < this.#reopenedMs + CHECK_MS) return;
    this.#reopenedMs = monotonicMs();
    const cause = isDamaged ? `is damaged (${messageOf(error)})` : 'is gone, or its thread has ended';
    this.#pipelines.services.seams.log.warn(`the file of the SQL tables ${cause}, so they are opened or built again`);
    this.#opening = this.#open(isDamaged ? 'delete' : 'close');
  }

  #check(): void {
    const opened = this.#opened;
    if (opened === null) {
      if (this.#changes.size === 0) this.#opening = this.#open('close');
      return;
    }
    this.#onFailure(opened, null);
    for (const follower of opened.followers.values()) follower.check();
    // On Kafka, a process may learn of an erase only by its next round.
    if (this.#pipelines.services.topics.all().some(({ erased }) => erased !== null)) void this.#finishErase(opened);
  }

  /** Never rejects. */
  async #finishErase(opened: Opened): Promise<void> {
    if (this.#isPurging) return;
    this.#isPurging = true;
    try {
      if ((await opened.file.call('lastErase')) > 0) await this.#purge(opened);
    } catch (error) {
      if (this.#opened === opened) this.#pipelines.services.seams.log.warn(messageOf(error));
      await pause(10 * CHECK_MS, null, { ref: false });
    }
    this.#isPurging = false;
  }

  #purge({ file }: Opened): Promise<void> {
    return purge(file, () => this.statements.overdue);
  }

  /** @param old  what becomes of the file that is open */
  #open(old: 'keep' | 'close' | 'delete', others?: 'drop'): Promise<Opened> {
    const stopping = this.#stopFollowers();
    this.#settings = this.#pipelines.config.tables ?? {};
    const specs = Object.entries(this.#settings).map(([name, settings]) => specOf(name, settings));
    this.#specs = specs;
    const open = async (): Promise<Opened> => {
      await Promise.all([stopping, this.#stopFollowers()]);
      this.#closing.signal.throwIfAborted();
      if (old !== 'keep') await this.#closeFile(old === 'delete' ? 'delete' : 'keep');
      const opened = await this.#declare(specs, others ?? (this.#options.keepsOthers ? 'keep' : 'drop'));
      this.#closing.signal.throwIfAborted();
      [this.#opened, this.#openProblem] = [opened, undefined];
      for (const follower of opened.followers.values()) follower.wake();
      this.#live.onChange(null);
      return opened;
    };
    const fail = (error: unknown): never => {
      this.#openProblem = problemOf(error);
      throw stopped('the tables are', error);
    };
    return inEmptyContext(() => this.#changes.run(() => open().catch(fail)));
  }

  async #declare(specs: readonly TableSpec[], others: 'drop' | 'keep', mayDelete = true): Promise<Opened> {
    const { seams } = this.#pipelines.services;
    this.#file ??= seams.clock.isVirtual ? openInMemory() : openOnThreads(this.#options.root);
    const file = this.#file;
    try {
      const states = await file.call('declare', specs, others);
      const followers = new Map<string, Follower>();
      const opened = { file, followers, owners: new Map(specs.flatMap(entriesOf).map((one) => [one.name, one.table])) };
      for (const [spec, state] of states.map((one, at) => [specs[at], one] as const))
        if (spec !== undefined) followers.set(spec.name, this.#followerOf(opened, { spec, state }));
      return opened;
    } catch (error) {
      if (!mayDelete || !DAMAGE.includes(resultCodeOf(error) ?? 0)) throw error;
      seams.log.warn(`the file of the SQL tables cannot be used (${messageOf(error)}), so they are built again`);
      await this.#closeFile('delete');
      return await this.#declare(specs, others, false);
    }
  }

  #followerOf(opened: Opened, { spec, state }: Pick<Follower, 'spec' | 'state'>): Follower {
    const pipelines = this.#pipelines;
    const { restoredFrom } = this.#options;
    const schema = pipelines.config.tables?.[spec.name]?.[TOPIC_SCHEMA];
    return new Follower({
      spec,
      state,
      write: (change) =>
        opened.file.call('write', spec.name, change).catch((error: unknown) => {
          this.#onFailure(opened, error);
          throw new Error(problemOf(error), { cause: error });
        }),
      feedOf: (table) =>
        readsTopic(spec) ? new TopicFeed(table, { pipelines, schema, restoredFrom }) : new StateFeed(table, pipelines),
      onChange: () => this.#live.onChange(spec.name),
    });
  }

  #stopFollowers(): Promise<unknown> {
    const followers = [...(this.#opened?.followers.values() ?? [])];
    this.#opened = null;
    return Promise.all(followers.map((follower) => follower.close()));
  }

  async #closeFile(fate: 'keep' | 'delete'): Promise<void> {
    const file = this.#file;
    this.#file = null;
    await file?.close(fate);
  }

  #statusOf(spec: TableSpec): TableStatus {
    const follower = this.#opened?.followers.get(spec.name);
    const { isBuilt = false, rows = 0, invalid } = follower?.state ?? {};
    const problem = this.#openProblem ?? follower?.problem;
    return {
      ...unusedStatus(spec),
      ...(problem === undefined ? { state: isBuilt ? 'ready' : 'building' } : { state: 'stopped', problem }),
      rows,
      bytes: entriesOf(spec).reduce((sum, { name }) => sum + (this.#bytes.get(name) ?? 0), 0),
      ...follower?.feed.status(),
      ...(invalid && { invalid }),
    };
  }

  *#remarks(): Iterable<Remark> {
    for (const { spec, state } of this.#opened?.followers.values() ?? []) {
      if (!state.isBuilt || state.rows === 0) continue;
      const about = readsTopic(spec) ? { topic: spec.source } : { pipeline: spec.source.replace(/\/.*/, '') };
      for (const { name, path = [] } of spec.columns.filter((column) => state.unfilled.includes(column.name))) {
        const detail = `column ${name} of table ${spec.name} is empty, because no value has had ${path.join('.') || 'data'}`;
        yield { code: 'empty-column', ...about, subject: `${spec.name} ${name}`, detail };
      }
    }
  }
}

/** @returns those of the tables that exist */
async function syncAll({ followers }: Opened, tables: readonly string[]): Promise<readonly string[]> {
  const known = tables.filter((name) => followers.has(name));
  const sync = (name: string) =>
    followers
      .get(name)
      ?.sync()
      .catch((error: unknown) => Promise.reject(stopped(`table ${name} is`, error)));
  await Promise.all(known.map(sync));
  return known;
}

/** `mayPass` keeps a live query waiting. `pipeline` lets a web process ask a worker instead. */
function stopped(subject: string, cause: unknown): Error {
  const more = cause instanceof TableRefusal ? { pipeline: cause.pipeline } : { mayPass: true };
  return Object.assign(new Error(`${subject} stopped: ${problemOf(cause)}`, { cause }), {
    code: 'TABLE_STOPPED',
    ...more,
  });
}

function problemOf(error: unknown): string {
  return DISK_PROBLEMS.get(resultCodeOf(error)) ?? messageOf(error);
}
