/** Tells a worker on Kafka about the pipelines that the app has, and that this process does not run (E125). */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CatalogEntry } from '../../../../core/events/plan/catalog.ts';
import { fieldOf, handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { type PoolFacts, type Replier, readersOf } from '../../../../core/events/plan/pools.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { PoolAccess, RequestRedrive } from '../../../pipelines/lifecycle/catalog-access.ts';
import type { DescribedFeeders, LiveFeeders } from '../../../streams/feeders/host.ts';
import { ConfigHistory } from '../../config/live/config-history.ts';
import { livePipelines } from './absent-pipelines.ts';
import { type AwaitedTopics, listAwaited } from './awaited-topics.ts';
import { readCatalog } from './catalog-znodes.ts';
import { readUnsettled } from './leftovers.ts';
import type { StoredTopics } from './stored-topics.ts';

/** The processes that share the ensemble. */
export interface OtherProcesses {
  onGone(listener: () => void): void;
  feeders(): Promise<DescribedFeeders>;
  /** Asks a process that runs the pipeline under one of these names. */
  redrive(names: readonly string[], redrive: RequestRedrive): Promise<void>;
}

interface AppPipelinesOptions {
  readonly znodes: EventZnodes;
  readonly others: OtherProcesses;
  readonly awaited: AwaitedTopics;
  readonly topics: () => Promise<StoredTopics>;
  /** Work may now wait for a pipeline that no process runs. */
  readonly onAwaited: () => void;
}

export class AppPipelines implements PoolAccess {
  readonly #options: AppPipelinesOptions;

  constructor(options: AppPipelinesOptions) {
    this.#options = options;
  }

  parentRules(): ReturnType<PoolAccess['parentRules']> {
    return import('../../../../plugins/workflow/life/expiry.ts');
  }

  async entries(): Promise<readonly CatalogEntry[]> {
    return (await readCatalog(this.#options.znodes)).entries;
  }

  async awaitedOn(topic: string): Promise<string | undefined> {
    return (await listAwaited(this.#options.znodes)).find((one) => one.topic === topic)?.pipeline;
  }

  async expect({ storedName, topic }: Replier): Promise<void> {
    await this.#options.awaited.record({ pipeline: storedName, topic, propagator: 'kafka' });
    this.#options.onAwaited();
  }

  async readUnsettled(
    { storedName, topic }: Replier,
    ends: ReadonlyMap<number, number>,
    visit: (delivery: Delivery) => void,
  ): Promise<void> {
    const { znodes, topics } = this.#options;
    const entries = await this.entries();
    // An awaited pipeline may arrive under another name than its callers expect. It then settles their requests without a reply.
    const reader = entries.find((entry) => entry.storedName === storedName) ?? readersOf(entries, topic)[0];
    const isRead = await (await topics()).use({ topic, propagator: 'kafka' }, async (stored) => {
      const readFrom = (offsets: readonly number[]) => stored.readFrom(offsets, ends);
      const { deliveries } = await readUnsettled(znodes, { ...stored, readFrom }, reader?.storedName ?? storedName);
      for await (const some of deliveries) some.forEach(visit);
      return true;
    });
    if (isRead === null) throw new Error(`Kafka does not list topic ${topic}`);
  }

  async hasUnsettled({ storedName, topic }: Replier): Promise<boolean> {
    const { znodes, topics } = this.#options;
    const found = await (await topics()).use({ topic, propagator: 'kafka' }, async (stored) => {
      const { deliveries } = await readUnsettled(znodes, stored, storedName);
      for await (const some of deliveries) if (some.length > 0) return true;
      return false;
    });
    return found === true;
  }

  async liveFeeders(own: readonly string[]): Promise<LiveFeeders> {
    const { znodes, others } = this.#options;
    const live = (await livePipelines(znodes)).filter((name) => !own.includes(name));
    if (live.length === 0) return { feeders: [], described: [], silent: [] };
    const { feeders, described } = await others.feeders();
    return { feeders, described, silent: live.filter((name) => !described.includes(name)) };
  }

  async redrive(redrive: RequestRedrive): Promise<void> {
    const entry = (await this.entries()).find(({ storedName }) => storedName === redrive.replier);
    await this.#options.others.redrive([entry?.name ?? redrive.replier, ...(entry?.formerNames ?? [])], redrive);
  }
}

export async function readPoolFacts(znodes: EventZnodes, own: readonly string[]): Promise<PoolFacts> {
  // The history reports its own damage.
  const history = await new ConfigHistory(znodes).entries().catch(() => []);
  const written = history.map(({ config }) => Object.keys(propertiesOf(fieldOf(config, 'pipelines'))));
  const deployed = written.map((names) => [...names, ...names.map(handlerPipelineOf)]);
  return { live: await livePipelines(znodes), deployed, own };
}
