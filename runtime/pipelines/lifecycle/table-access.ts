/** What the pipelines tell the SQL tables, which are built on them (runtime/tables). */

import type { SelectedKeys } from '../../../core/events/envelope/key-selection.ts';
import type { Config } from '../base/config/pipeline-config.ts';

/** What an erase has removed from the sources. */
export interface TablesErase {
  readonly keys: SelectedKeys;
  /** For each local topic that it covers, the offsets below which the keys' records are gone. */
  readonly ends: ReadonlyMap<string, readonly number[]>;
}

export interface TableAccess {
  /** Called for each configuration, before anything changes. @throws ConfigError */
  check(config: Config, origin: string): Promise<void>;
  /** Called after each reload. */
  follow(): Promise<void>;
  /** Resolves once no file has the erased rows. */
  erase(request: TablesErase): Promise<void>;
  /** Called once no handler runs, and before the topics close. */
  close(): Promise<void>;
}
