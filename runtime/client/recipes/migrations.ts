/**
 * Migrations: changes of what programs keep in the ensemble, each made once and in order, by the first program that runs.
 * Each step is one transaction: its writes, the mark that it is done, and the check of the lock's token. So a step is
 * applied completely or not at all, only once, and never by a program that has lost the lock. After an interruption, the
 * next run continues with the next step. What must hold: M1 and M2 of core/client/recipes/migration-plan.ts.
 *
 * Layout: `<path>/lock` as in InterProcessMutex, and `<path>/applied/<id>`, persistent: {"stepsDone", "isDone"}.
 */

import { type MigrationMark, type MigrationVerdict, nextStep } from '../../../core/client/recipes/migration-plan.ts';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import { writeOnce } from '../requests/exactly-once.ts';
import { childOf } from '../requests/path.ts';
import type { TransactionOp } from '../requests/transaction.ts';
import type { Hold } from './hold.ts';
import { InterProcessMutex } from './inter-process-mutex.ts';
import { type AclOptions, createMissing } from './parents.ts';
import { persist } from './persist.ts';
import type { WaitOptions } from './wakeup.ts';

/**
 * Reads what it needs and returns the writes, which are committed together with the step's mark. It must not write
 * anything itself, because it may run again after a lost connection.
 */
export type MigrationStep = (client: Client) => Promise<readonly TransactionOp[]> | readonly TransactionOp[];

/** A named list of changes to the tree, which is applied once. */
export interface Migration {
  /** A permanent name without slashes, such as `2026-12-01-split-users`. */
  readonly id: string;
  /** At least one step. Use several if the writes don't fit into one transaction. */
  readonly steps: readonly MigrationStep[];
}

/** Options for running migrations. */
export type MigrationsOptions = AclOptions;

/**
 * Applies changes to your data in the ensemble once and in order, even if several processes start together.
 *
 *     const migrations = new Migrations(client, '/app/migrations', [
 *       { id: '001-make-users', steps: [() => [{ type: 'create', path: '/app/users' }]] },
 *     ]);
 *     await migrations.run(); // in every process, at startup
 */
export class Migrations {
  readonly path: string;
  readonly #client: Client;
  readonly #migrations: readonly Migration[];
  readonly #acl: readonly Acl[] | undefined;
  readonly #mutex: InterProcessMutex;

  /** @throws EnsembleError BAD_ARGUMENTS for an invalid id, or a migration without steps */
  constructor(client: Client, path: string, migrations: readonly Migration[], options: MigrationsOptions = {}) {
    checkOptionNames('Migrations', options, ['acl']);
    const { acl } = options;
    for (const { id, steps } of migrations) {
      const isName = id !== '' && !id.includes('/');
      if (isName && steps.length > 0) continue;
      const problem = isName ? 'it has no steps' : 'give an id without slashes';
      throw new EnsembleError('BAD_ARGUMENTS', path, `migration "${id}": ${problem}`);
    }
    this.path = path;
    this.#client = client;
    this.#migrations = migrations;
    this.#acl = acl;
    this.#mutex = new InterProcessMutex(client, `${path}/lock`, { acl });
  }

  /**
   * Applies the missing migrations. Resolves when all are done, by this program or others.
   * @returns the ids of the migrations that this call has finished, in order
   * @throws EnsembleError BAD_ARGUMENTS if the list does not match the marks (an older release, or a different order);
   * any error from a step; HoldLostError if the lock is lost. Completed steps stay applied, and the next `run` resumes
   * after them.
   * @example
   * const migrations = new Migrations(client, '/migrations', [
   *   { id: '001-make-users', steps: [() => [{ type: 'create', path: '/users' }]] },
   * ]);
   * await migrations.run(); // → ['001-make-users']
   * await migrations.run(); // → []
   * (await client.exists('/users')) !== null; // → true
   * await migrations.close();
   */
  async run(options: WaitOptions = {}): Promise<readonly string[]> {
    checkOptionNames('run', options, ['signal']);
    const { signal } = options;
    // Usually everything is done already, and the lock is not needed.
    if (this.#judge(await this.#marks(signal)).type === 'done') return [];
    return await this.#mutex.run((hold) => this.#runAll(hold, signal), { signal });
  }

  /**
   * The migrations that have been started or finished, by id, in any order.
   * @example
   * const migrations = new Migrations(client, '/migrations', [
   *   { id: '001-make-users', steps: [() => [{ type: 'create', path: '/users' }]] },
   * ]);
   * await migrations.run();
   * await migrations.marks(); // → [{ id: '001-make-users', stepsDone: 1, isDone: true }]
   * await migrations.close();
   */
  async marks(options: WaitOptions = {}): Promise<readonly MigrationMark[]> {
    checkOptionNames('marks', options, ['signal']);
    const { signal } = options;
    return (await this.#marks(signal)).map(({ mark }) => mark);
  }

  /**
   * Stops waiting for the lock, and waits until its znodes are gone. Idempotent.
   * @example
   * const migrations = new Migrations(client, '/migrations', [
   *   { id: '001-make-users', steps: [() => [{ type: 'create', path: '/users' }]] },
   * ]);
   * await migrations.run();
   * await migrations.close();
   */
  close(): Promise<void> {
    return this.#mutex.close();
  }

  async #runAll(hold: Hold, signal: AbortSignal | undefined): Promise<readonly string[]> {
    const ended: string[] = [];
    const until = signal === undefined ? hold.signal : AbortSignal.any([hold.signal, signal]);
    for (;;) {
      until.throwIfAborted();
      const marks = await this.#marks(signal);
      const verdict = this.#judge(marks);
      if (verdict.type === 'done') return ended;
      const migration = this.#migrations[verdict.migration];
      const step = migration?.steps[verdict.step];
      if (migration === undefined || step === undefined) return ended;
      const known = marks.find(({ mark }) => mark.id === migration.id);
      const isLast = verdict.step === migration.steps.length - 1;
      const due = { migration, step, stepsDone: verdict.step + 1, version: known?.version ?? null };
      await this.#carryOut(hold, due, until);
      if (isLast) ended.push(migration.id);
    }
  }

  #judge(marks: readonly ReadMark[]): Exclude<MigrationVerdict, { type: 'refused' }> {
    const planned = this.#migrations.map(({ id, steps }) => ({ id, stepCount: steps.length }));
    const verdict = nextStep(
      planned,
      marks.map(({ mark }) => mark),
    );
    if (verdict.type === 'refused') throw new EnsembleError('BAD_ARGUMENTS', this.path, verdict.reason);
    return verdict;
  }

  async #carryOut(hold: Hold, { migration, step, stepsDone, version }: Due, until: AbortSignal): Promise<void> {
    const path = childOf(`${this.path}/applied`, migration.id);
    const data = JSON.stringify({ stepsDone, isDone: stepsDone === migration.steps.length });
    const mark: TransactionOp =
      version === null ? { type: 'create', path, data, acl: this.#acl } : { type: 'setData', path, data, version };
    const send = async (): Promise<true> => {
      const ops = await step(this.#client);
      await this.#client.multi([hold.token.check(), mark, ...ops]);
      return true;
    };
    const find = async (): Promise<true | null> => {
      await this.#client.sync(path);
      // Only the holder of the lock writes marks.
      return ((await this.#client.exists(path))?.version ?? -1) > (version ?? -1) || null;
    };
    // Persistent, unlike the parents of a lock, because the marks must stay.
    await createMissing(this.#client, `${this.path}/applied`, { acl: this.#acl });
    await writeOnce({ send, find }, (call) => persist(this.#client, call, until));
  }

  async #marks(signal: AbortSignal | undefined): Promise<readonly ReadMark[]> {
    const parent = `${this.path}/applied`;
    const client = this.#client;
    try {
      // Another process may have written through another server.
      await persist(client, () => client.sync(parent, { signal }), signal);
      const { children } = await persist(client, () => client.getChildren(parent, { signal }), signal);
      return await Promise.all(children.map((id) => this.#readMark(id, signal)));
    } catch (error) {
      if (isOutcome(error, 'NO_NODE')) return [];
      throw error;
    }
  }

  async #readMark(id: string, signal: AbortSignal | undefined): Promise<ReadMark> {
    const path = childOf(`${this.path}/applied`, id);
    const { data, stat } = await persist(this.#client, () => this.#client.getData(path, { signal }), signal);
    return { mark: parseMark(id, data?.toString('utf8') ?? '', path), version: stat.version };
  }
}

interface ReadMark {
  readonly mark: MigrationMark;
  readonly version: number;
}

interface Due {
  readonly migration: Migration;
  readonly step: MigrationStep;
  readonly stepsDone: number;
  /** The version of the mark; null: none yet. */
  readonly version: number | null;
}

/** @throws EnsembleError BAD_ARGUMENTS for a text that is not a mark: other programs write here */
function parseMark(id: string, text: string, path: string): MigrationMark {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === 'object' && value !== null && 'stepsDone' in value && 'isDone' in value) {
      const { stepsDone, isDone } = value;
      if (typeof stepsDone === 'number' && typeof isDone === 'boolean') return { id, stepsDone, isDone };
    }
  } catch {
    // Not JSON, so not a mark.
  }
  throw new EnsembleError(
    'BAD_ARGUMENTS',
    path,
    `"${text.slice(0, 40)}" is not the mark of a migration: is the path shared?`,
  );
}
