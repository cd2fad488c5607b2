/**
 * Opens a pipeline's stores: that of its keys in `<directory>/<pipeline>`, and those of its operators in `<pipeline>@0<partition>`. It is
 * loaded only for pipelines that have one.
 *
 * Processes that share a pipeline may share the directory too. Each takes the first store that is free: `@2` and so on for keys, and
 * one more zero for operators. An erase and `forget` find all of them by `@` and digits, so keep that form.
 */

import fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { type OrderedStore, StoreDamageError } from '../../../../core/events/store/ordered-store.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { openStore, removeStore, StoreLockedError, storeCacheBytes } from '../../../events/store/open-store.ts';

interface StoreFolder {
  readonly directory: string;
  readonly pipeline: string;
  readonly log: PluginLog;
}

/** @returns null if the folder cannot be written */
export async function openPipelineStore({ directory, pipeline, log }: StoreFolder): Promise<OrderedStore | null> {
  let folder = '';
  const folderOf = (number: number) => (folder = join(directory, number === 1 ? pipeline : `${pipeline}@${number}`));
  try {
    return await openFirstFree(folderOf, ({ message }) =>
      log.warn(`rebuilding its store of keys from its topic: ${message}`),
    );
  } catch (error) {
    if (!isForbidden(error)) throw error;
    log.warn(
      `its keys stay in memory, within stateMiB, because the store in ${folder} cannot be used: ${String(error)}`,
    );
    return null;
  }
}

/** The store for the operators of one partition. @param onDamage  called if it begins empty for that reason */
export function openPartitionStore(
  { directory, pipeline, partition }: Omit<StoreFolder, 'log'> & { readonly partition: number },
  onDamage: (damage: Error) => void,
): Promise<OrderedStore> {
  return openFirstFree((number) => join(directory, `${pipeline}@${'0'.repeat(number)}${partition}`), onDamage);
}

/** The stores of a backfill have the numbers from here on, which no other store reaches. */
const FIRST_SCRATCH = 9_000_000;

/** An empty store that nothing will open again. @returns also what closes and deletes it */
export async function openScratchStore({ directory, pipeline }: Omit<StoreFolder, 'log'>, number: number) {
  const folder = join(directory, `${pipeline}@${FIRST_SCRATCH + number}`);
  await removeStore(folder);
  return {
    store: await openStore({ directory: folder, cacheBytes: storeCacheBytes() }),
    remove: () => removeStore(folder),
  };
}

/** Removes those that a crash has left. */
export async function removeScratchStores(directory: string, pipeline: string): Promise<void> {
  for (const folder of foldersOf(directory, pipeline).filter(
    (one) => Number(/@(\d+)$/.exec(one)?.[1]) >= FIRST_SCRATCH,
  )) {
    try {
      await (await openStore({ directory: folder, cacheBytes: 0 })).close();
    } catch (error) {
      // Another process that shares the directory runs a backfill.
      if (error instanceof StoreLockedError) continue;
    }
    await removeStore(folder);
  }
}

async function openFirstFree(
  folderOf: (number: number) => string,
  onDamage: (damage: Error) => void,
): Promise<OrderedStore> {
  for (let number = 1, wasRemoved = false; ;) {
    const folder = folderOf(number);
    try {
      if (!isOfTwin(folder)) return await openStore({ directory: folder, cacheBytes: storeCacheBytes() });
      number += 1;
    } catch (error) {
      if (error instanceof StoreLockedError) number += 1;
      else if (error instanceof StoreDamageError && !wasRemoved) {
        onDamage(error);
        await removeStore(folder);
        wasRemoved = true;
      } else throw error;
    }
  }
}

/** Removes all stores of a pipeline that no longer runs. */
export async function removePipelineStores(directory: string, pipeline: string): Promise<void> {
  for (const folder of foldersOf(directory, pipeline)) await removeStore(folder);
}

/** Empties the stores of a pipeline that no process has open. A process that opens one later rebuilds it. */
export async function clearUnusedStores(directory: string, pipeline: string): Promise<void> {
  for (const folder of foldersOf(directory, pipeline)) {
    try {
      const store = await openStore({ directory: folder, cacheBytes: 0 });
      await store.clear().finally(() => store.close());
    } catch (error) {
      if (error instanceof StoreDamageError) await removeStore(folder);
      else if (!(error instanceof StoreLockedError)) throw error;
    }
  }
}

function foldersOf(directory: string, pipeline: string): string[] {
  const names = fs.existsSync(directory) ? fs.readdirSync(directory) : [];
  return names.filter((name) => name.replace(/@\d+$/, '') === pipeline).map((name) => join(directory, name));
}

/**
 * Whether the folder belongs to another pipeline, on a disk that ignores case. For example, `sendemail` would find the folder of
 * `sendEmail`.
 */
function isOfTwin(folder: string): boolean {
  return fs.existsSync(folder) && !fs.readdirSync(dirname(folder)).includes(basename(folder));
}

/** A process on Kafka may have no folder that it can write to. */
function isForbidden(error: unknown): boolean {
  return ['EACCES', 'EPERM', 'EROFS', 'ENOTDIR'].includes(String(propertiesOf(error).code));
}
