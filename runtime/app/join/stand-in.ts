/**
 * A joined process without pipelines, such as a web server beside its worker, owns the data directory only as a stand-in. It stores
 * events, leaves the stored pipelines as they are, and hands the directory to the first guest that has pipelines.
 */

import type { Config } from '../../events/pipeline/config/pipeline-config.ts';
import type { ZnodesWithChildren } from '../../events/shared/event-znodes.ts';
import type { Log } from '../../kit/logger.ts';

/** An owner's response to a guest with pipelines. It `keeps` the directory if it has not joined it, and so cannot be a guest. */
export type ClaimResponse = 'has-pipelines' | 'hands-over' | 'keeps';

/** False also if other clients have closed our znodes to a plain ensemble. */
export async function hasStoredPipelines(znodes: ZnodesWithChildren, log: Log, signal: AbortSignal): Promise<boolean> {
  const [{ readCatalog }, { EventZnodes }, { seamsWith }] = await Promise.all([
    import('../catalog/catalog-znodes.ts'),
    import('../../events/shared/event-znodes.ts'),
    import('../../events/shared/seams.ts'),
  ]);
  const catalog = await readCatalog(new EventZnodes(znodes, seamsWith(log), signal)).catch(() => null);
  return catalog !== null && catalog.entries.length > 0;
}

/** Keeps the topics of the pipelines, except those in memory: no worker would ever get their events. */
export function standInConfig(config: Config): Config {
  const ofPipelines = config.pipelines.map(
    ({ topic, propagator }, at) => [topic, { propagator, key: `pipelines[${at}].propagator` }] as const,
  );
  const topics = [...ofPipelines, ...Object.entries(config.topics)];
  const durable = topics.filter(([, { propagator }]) => propagator.use !== 'memory');
  return { ...config, topics: Object.fromEntries(durable), pipelines: [] };
}
