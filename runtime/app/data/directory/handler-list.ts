/**
 * Commands cannot run an app to learn its handlers. So each start lists them in the data directory, before it checks them
 * against the stored pipelines: `events forget` must know that a handler is gone when the start refuses just that.
 */

import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DeclaredSecrets } from '../../../../core/events/plan/declared-secrets.ts';
import type { PipelineOutline } from '../../../../core/events/plan/outline.ts';
import { type Field, flag, list, object, optional, record, text } from '../../../../core/kit/fields.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import { isPlugin } from '../../../pipelines/base/plugins/is-plugin.ts';
import { JOIN_FOLDER } from './data-directories.ts';
import { pluginsIfListed } from './old-files.ts';

const LIST_FILE = join(JOIN_FOLDER, 'handlers.json');
const PLUGINS_FILE = join(JOIN_FOLDER, 'plugins.json');
const OUTLINES_FILE = join(JOIN_FOLDER, 'definitions.json');
const SECRETS_FILE = join(JOIN_FOLDER, 'secret-options.json');
const SECRETS = list(object({ use: text(), paths: list(list(text())) }));
const LIST = list(object({ name: text(), topic: text(), file: optional(text()), handlerFile: optional(text()) }));
const OUTLINES = record(
  object({ inputs: list(text()), outputs: list(text()), isMerged: flag(), keeps: flag(), steps: list(text()) }),
);

/** With `connect`, only `storeDir` needs to be writable. */
export function listFolderOf({ connect, storeDir, dataDir }: EnsembleConfig): string {
  return connect === null ? dataDir : (storeDir ?? join(dataDir, 'stores'));
}

/** Not synced: the next start writes it again. @throws the system's error */
export function listHandlers(
  ensemble: EnsembleConfig,
  handlers: readonly { name: string; topic: string; use: unknown; outline?: PipelineOutline | undefined }[],
  plugins: readonly string[],
): void {
  const listed = handlers.map(({ name, topic, use }) => ({
    name,
    topic,
    file: typeof use === 'string' ? use : null,
    handlerFile: isPlugin(use) ? use.handlerFile : undefined,
  }));
  const folder = listFolderOf(ensemble);
  if (ensemble.connect !== null) mkdirSync(join(folder, JOIN_FOLDER), { recursive: true, mode: 0o700 });
  writeFileSync(join(folder, PLUGINS_FILE), JSON.stringify(plugins));
  const outlines = handlers.flatMap(({ name, outline }) => (outline === undefined ? [] : [[name, outline]]));
  if (outlines.length === 0) rmSync(join(folder, OUTLINES_FILE), { force: true });
  else writeFileSync(join(folder, OUTLINES_FILE), JSON.stringify(Object.fromEntries(outlines)));
  writeFileSync(join(folder, LIST_FILE), JSON.stringify(listed));
}

/** Whether an app was the last to run there. */
export function isOfApp(dataDir: string): boolean {
  return existsSync(join(dataDir, LIST_FILE));
}

/** For a start without `defineApp`. */
export function unlistHandlers(dataDir: string): void {
  if (isOfApp(dataDir)) rmSync(join(dataDir, LIST_FILE), { force: true });
}

export function listedHandlers(dataDir: string) {
  const path = join(dataDir, OUTLINES_FILE);
  const outlines = new Map(Object.entries((existsSync(path) ? readJson(path, OUTLINES) : undefined) ?? {}));
  return readList(join(dataDir, LIST_FILE), LIST).map((one) => ({ ...one, outline: outlines.get(one.name) ?? null }));
}

/** The names of the plugins that the app has passed as objects. */
export function listedPlugins(dataDir: string): readonly string[] {
  return pluginsIfListed(join(dataDir, PLUGINS_FILE), (path) => readList(path, list(text())));
}

/** Lists which options are secrets, without their values. */
export function listSecrets(ensemble: EnsembleConfig, declared: DeclaredSecrets): void {
  const listed = Array.from(declared, ([use, paths]) => ({ use, paths }));
  try {
    writeFileSync(join(listFolderOf(ensemble), SECRETS_FILE), JSON.stringify(listed));
  } catch {
    // A full disk must not fail the start. Without the list, `config print` hides all options of the app's plugins, and says so.
  }
}

/** Empty if there is no readable list. */
export function listedSecrets(ensemble: EnsembleConfig): DeclaredSecrets {
  try {
    return new Map(readList(join(listFolderOf(ensemble), SECRETS_FILE), SECRETS).map(({ use, paths }) => [use, paths]));
  } catch {
    return new Map();
  }
}

function readList<Item>(path: string, field: Field<readonly Item[]>): readonly Item[] {
  return readJson(path, field) ?? [];
}

function readJson<Value>(path: string, field: Field<Value>): Value | undefined {
  try {
    return field.read(JSON.parse(readFileSync(path, 'utf8')), [], []);
  } catch (cause) {
    throw new Error(`cannot read ${path}: start the app, which writes it again`, { cause });
  }
}
