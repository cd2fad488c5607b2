/**
 * A joined process without pipelines, such as a web server beside its worker, owns the data directory only as a stand-in. It stores
 * events, leaves the stored pipelines as they are, and hands the directory to the first guest that has pipelines. One without
 * tables also hands it to a guest that has some.
 */

import { isMergedStream } from '../../../../core/events/plan/outline.ts';
import type { ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import { seamsWith } from '../../../events/shared/seams.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import type { LoadedConfig } from '../../config/load.ts';

/** An owner's response to a guest with pipelines. It `keeps` the directory if it has not joined it, and so cannot be a guest. */
export type ClaimResponse = 'has-pipelines' | 'hands-over' | 'keeps';

/** What a guest has, and the owner lacks. */
export type Claimed = 'pipelines' | 'tables';

/** False also if other clients have closed our znodes to a plain ensemble. */
export async function hasStoredPipelines(znodes: ZnodesWithChildren, log: Log, signal: AbortSignal): Promise<boolean> {
  const [{ readCatalog }, { EventZnodes }] = await Promise.all([
    import('../../services/catalog/catalog-znodes.ts'),
    import('../../../events/shared/event-znodes.ts'),
  ]);
  const catalog = await readCatalog(new EventZnodes(znodes, seamsWith(log), signal)).catch(() => null);
  return catalog !== null && catalog.entries.length > 0;
}

/** Keeps the topics of the pipelines, except those in memory: no worker would ever get their events. */
export async function standInConfig(loaded: LoadedConfig): Promise<Config> {
  const { config } = loaded;
  const ofPipelines = config.pipelines.map(
    ({ topic, propagator }, at) => [topic, { propagator, key: `pipelines[${at}].propagator` }] as const,
  );
  const topics = { ...Object.fromEntries(ofPipelines), ...config.topics };
  // Only the handlers that the program has passed, whose code is loaded anyway. Their errors are the worker's to report.
  const pipelines = config.pipelines
    .filter(({ handler }) => handler?.inline !== undefined || handler?.use.startsWith('file:'))
    .map((pipeline) => ({ ...pipeline, generator: null, operators: [] }));
  const checked =
    (await checkTopics({ ...config, topics, pipelines }, loaded.directory)) ??
    (await checkTopics({ ...config, topics, pipelines: [] }, loaded.directory));
  const unstored = config.pipelines.filter(isMergedStream).map(({ topic }) => topic);
  const kept = Object.entries(topics).flatMap(([name, topic]) => {
    const found = checked?.find((one) => one.name === name);
    return found?.propagator.recipe.inMemory || unstored.includes(name)
      ? []
      : [[name, { ...topic, defaults: found?.defaults }]];
  });
  return { ...config, topics: Object.fromEntries(kept), pipelines: [] };
}

/** Loads the plugins, to learn what they declare. @returns null if one of them fails */
async function checkTopics(config: Config, directory: string) {
  if (Object.keys(config.topics).length === 0) return [];
  const [{ checkPipelines }, { mainThreadLoader }] = await Promise.all([
    import('../../../pipelines/base/config/check-pipelines.ts'),
    import('../../../pipelines/base/plugins/plugin-loader.ts'),
  ]);
  const seams = seamsWith(() => {});
  const context = { loader: mainThreadLoader(directory, seams), origin: '', directory, seams };
  return (await checkPipelines({ ...context, config }).catch(() => null))?.topics ?? null;
}
