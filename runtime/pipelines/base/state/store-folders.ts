/** Opens a pipeline's store of keys in `<directory>/<pipeline>`. It is loaded only for pipelines that have one. */

import fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { type OrderedStore, StoreDamageError } from '../../../../core/events/store/ordered-store.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import {
  openStore,
  removeStore,
  StoreEngineError,
  StoreLockedError,
  storeCacheBytes,
} from '../../../events/store/open-store.ts';

interface StoreFolder {
  readonly directory: string;
  readonly pipeline: string;
  readonly log: PluginLog;
}

/** Processes that share a pipeline may share the directory too. Each takes the first store that is free. @returns null if no engine loads */
export async function openPipelineStore({ directory, pipeline, log }: StoreFolder): Promise<OrderedStore | null> {
  for (let number = 1, wasRemoved = false; ; ) {
    const folder = join(directory, number === 1 ? pipeline : `${pipeline}@${number}`);
    try {
      if (!isOfTwin(folder)) return await openStore({ directory: folder, cacheBytes: storeCacheBytes() });
      number += 1;
    } catch (error) {
      if (error instanceof StoreLockedError) number += 1;
      else if (error instanceof StoreDamageError && !wasRemoved) {
        log.warn(`rebuilding its store of keys from its topic: ${error.message}`);
        await removeStore(folder);
        wasRemoved = true;
      } else if (error instanceof StoreEngineError || isForbidden(error)) {
        log.warn(
          `its keys stay in memory, within stateMiB, because the store in ${folder} cannot be used: ${String(error)}`,
        );
        return null;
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
      if (error instanceof StoreDamageError || error instanceof StoreEngineError) await removeStore(folder);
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
