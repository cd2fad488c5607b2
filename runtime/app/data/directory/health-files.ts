/**
 * The small files in which findings outlive a process. They are hints: none is synced or backed up, a damaged one counts as missing, and
 * no error here stops the app. They have only names from the code, so an erase need not look at them.
 */

import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import type { Field } from '../../../../core/kit/fields.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import { mayWrite } from '../../../kit/files/file-system.ts';
import type { Log } from '../../../kit/logger.ts';
import { listFolderOf } from './handler-list.ts';

/** Every release ignores hidden names in a data directory. */
const HEALTH_FOLDER = '.health';

export class HealthFiles {
  readonly #folder: string;
  readonly #log: Log;
  #hasWarned = false;

  /** Null if the process has no disk. */
  static of(ensemble: EnsembleConfig, log: Log): HealthFiles | null {
    return ensemble.inMemory ? null : new HealthFiles(listFolderOf(ensemble), log);
  }

  constructor(directory: string, log: Log) {
    this.#folder = join(directory, HEALTH_FOLDER);
    this.#log = log;
  }

  names(): readonly string[] {
    return this.#attempt(() => fs.readdirSync(this.#folder)) ?? [];
  }

  read<Value>(name: string, field: Field<Value>): Value | undefined {
    try {
      const issues: Parameters<Field<Value>['read']>[2] = [];
      const value = field.read(JSON.parse(fs.readFileSync(join(this.#folder, name), 'utf8')), [], issues);
      return issues.length === 0 ? value : undefined;
    } catch {
      return undefined;
    }
  }

  /** Never creates the directory around its folder, which may just have been deleted. */
  write(name: string, value: unknown): void {
    if (!fs.existsSync(dirname(this.#folder)) || !mayWrite(this.#folder)) return;
    this.#attempt(() => {
      if (!fs.existsSync(this.#folder)) fs.mkdirSync(this.#folder, { mode: 0o700 });
      fs.writeFileSync(join(this.#folder, name), JSON.stringify(value), { mode: 0o600 });
    });
  }

  remove(name: string): void {
    if (mayWrite(this.#folder)) this.#attempt(() => fs.rmSync(join(this.#folder, name), { force: true }));
  }

  #attempt<Result>(action: () => Result): Result | undefined {
    try {
      return action();
    } catch (error) {
      // A full disk has its own finding.
      if (this.#hasWarned || hasCode(error, 'ENOENT') || hasCode(error, 'ENOSPC')) return undefined;
      this.#hasWarned = true;
      this.#log('warn', `the findings crash-loop and consumer-gone may not survive a restart: ${messageOf(error)}`);
      return undefined;
    }
  }
}
