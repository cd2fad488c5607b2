/**
 * Finds or creates a topic, and checks one of our own against own-topics.ts (E77). Only an empty topic is refused: an app that already
 * has records there must still be able to start.
 */

import { isUnknownTopic, type KafkaCluster, type TopicLayout } from './cluster.ts';
import { createWithTimings } from './create-topic.ts';
import type { KafkaOptions } from './options.ts';
import {
  type Configs,
  faultsOf,
  OWN_TOPICS,
  type OwnPurpose,
  pairsOf,
  sizeLimitFor,
  TIMINGS,
  type TopicFault,
} from './own-topics.ts';
import { offsetsAt, oldestTimeOf } from './reading.ts';
import type { SplitClaim } from './split-claim.ts';

interface Findings {
  readonly faults: readonly TopicFault[];
  readonly isEmpty: boolean;
  readonly hasHiddenConfigs: boolean;
}

/** The propagator's options, with what a topic gets if we create it. */
export interface NewTopic extends KafkaOptions {
  readonly timings: Configs;
}

export function newTopicOf(options: KafkaOptions, purpose: OwnPurpose | 'events'): NewTopic {
  if (purpose === 'events') return { ...options, timings: {} };
  const needs = OWN_TOPICS[purpose];
  const timings = { ...TIMINGS[purpose], ...sizeLimitFor(options.eventBytesMax) };
  return { ...options, ...needs, settings: { ...options.settings, ...needs.settings }, timings };
}

/**
 * @param purpose  null for a user's topic
 * @param claim  for a state topic
 * @throws KafkaRefusal; the client's error
 */
export async function findOrCreate(
  cluster: KafkaCluster,
  options: NewTopic,
  purpose: OwnPurpose | null,
  claim: SplitClaim | null = null,
): Promise<TopicLayout> {
  try {
    const layout = await cluster.layout();
    // With its mark, a split topic no longer counts as empty.
    const mayBeSplit = cluster.context.split?.isChangeLog === true && layout.partitions.length > 1;
    if (purpose === 'state' && mayBeSplit) await checkAtStart(cluster, purpose, true);
    if (purpose !== null) await checkOpened(cluster, purpose, (await claim?.take()) === true);
    return layout;
  } catch (error) {
    if (!isUnknownTopic(error)) throw error;
  }
  if (!options.create) throw cluster.refusal('the topic does not exist: create it, or set the option create to true');
  const partitions = (await claim?.partitionsOfNew(options)) ?? options.partitions;
  const create = (settings: Configs) => cluster.createTopic({ ...options, partitions, settings });
  const refused = await createWithTimings(options, create);
  if (refused.length > 0)
    cluster.context.log.info(
      `topic ${cluster.topic}: the cluster refuses our ${refused.join(' and ')}, so its own default applies`,
    );
  const layout = await cluster.layout();
  await claim?.take();
  return layout;
}

/** For a topic that is opened later, if ever. @throws KafkaRefusal; the client's error */
export async function checkAtStart(cluster: KafkaCluster, purpose: OwnPurpose, isSplit: boolean): Promise<void> {
  refuseIfEmpty(cluster, await inspect(cluster, purpose, isSplit));
}

async function checkOpened(cluster: KafkaCluster, purpose: OwnPurpose, isSplit: boolean): Promise<void> {
  const findings = await inspect(cluster, purpose, isSplit);
  // Failed events wait for this topic, and the cluster may allow no better one.
  if (purpose !== 'letters') refuseIfEmpty(cluster, findings);
  for (const { text } of findings.faults) cluster.reportRisk(`topic ${cluster.topic}: ${text}`);
  if (!findings.hasHiddenConfigs) return;
  const needed = pairsOf(OWN_TOPICS[purpose].settings).join(', ');
  cluster.context.log.warn(
    `topic ${cluster.topic}: cannot check that it keeps its records, because the ACLs hide its configs. It should have ${needed}. Allow the user DescribeConfigs on it`,
  );
}

function refuseIfEmpty(cluster: KafkaCluster, { faults, isEmpty }: Findings): void {
  if (isEmpty && faults.some(({ isSevere }) => isSevere))
    throw cluster.refusal(faults.map(({ text }) => text).join('\nAlso, '));
}

async function inspect(cluster: KafkaCluster, purpose: OwnPurpose, isSplit: boolean): Promise<Findings> {
  const all = [...(await cluster.layout()).partitions.keys()];
  const configs = await cluster.configs();
  const { topic, broker } = cluster;
  const facts = { purpose, topic, broker, partitions: isSplit ? 1 : all.length, configs: configs ?? {} };
  const hasHiddenConfigs = configs === null;
  if (faultsOf(facts).length === 0) return { faults: [], isEmpty: false, hasHiddenConfigs };
  const starts = await offsetsAt(cluster, all, 'start');
  const ends = await offsetsAt(cluster, all, 'written end');
  const isEmpty = all.every((partition) => starts.get(partition) === ends.get(partition));
  return { faults: faultsOf({ ...facts, oldestMs: await oldestTimeOf(cluster, all) }), isEmpty, hasHiddenConfigs };
}
