/**
 * An erase that names `<name>.handler` without its definition. That has never covered the inputs or the state of the steps, and it must
 * not begin to. The kept values now share their files with that state, so it deletes them, and says where their bytes stay.
 */

import { definitionOfKeep } from '../../../core/compat/keep-names.ts';
import {
  checkKeys,
  type EraseOptions,
  type EraseResult,
  type KeysToErase,
} from '../../../core/events/erase/erase-plan.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import { PAGE_KEYS_MAX } from '../../../core/events/state/state-pages.ts';
import { listPages } from '../../events/shared/list-pages.ts';
import type { Config } from '../../pipelines/base/config/pipeline-config.ts';
import type { KeyOperations } from '../../pipelines/operations/keys/key-operations.ts';

interface Host {
  readonly config: Pick<Config, 'pipelines'>;
  readonly keys: KeyOperations;
}

/** @param erase  gets the rest */
export async function eraseWithKeepNames(
  host: Host,
  keys: KeysToErase,
  options: EraseOptions,
  erase: (options: EraseOptions) => Promise<EraseResult>,
): Promise<EraseResult> {
  const named: readonly string[] = Array.isArray(options.pipelines) ? options.pipelines : [];
  const ownerOf = (name: string) => definitionOfKeep(host.config.pipelines, name)?.name;
  const owners = named.flatMap((name) => ownerOf(name) ?? []).filter((name) => !named.includes(name));
  if (owners.length === 0) return await erase(options);
  const result = await erase({ ...options, pipelines: named.filter((name) => ownerOf(name) === undefined) });
  if (options.dryRun !== true) for (const owner of owners) await deleteKept(host, owner, keys);
  const left = owners.map((owner) => ({
    kind: 'pipeline' as const,
    detail: `${handlerPipelineOf(owner)} only loses its kept values. To remove their bytes, timeline and dead letters too, erase from pipeline ${owner}`,
  }));
  return {
    ...result,
    pipelines: [...result.pipelines, ...owners.map(handlerPipelineOf)],
    left: [...left, ...result.left],
  };
}

async function deleteKept(host: Host, pipeline: string, given: KeysToErase): Promise<void> {
  const { keys: listed, prefix } = checkKeys(given);
  const [keys, table] = [[...listed], host.keys.tableOf(pipeline)];
  if (prefix !== undefined)
    for await (const { key } of listPages((page) => table.entries(page), { prefix })) keys.push(key);
  while (keys.length > 0)
    await Promise.all(keys.splice(-PAGE_KEYS_MAX).map((key) => host.keys.setState(pipeline, key, { state: null })));
}
