/** Tells a start which topics its pipelines cannot have, so that one message can name them all (E77). It creates nothing. */

import type { StepContext } from 'threadkeeper/plugin';
import { type KafkaCluster, KafkaRefusal } from './cluster.ts';
import type { KafkaOptions } from './options.ts';
import { COMMITS_TOPIC, needsOf, type OwnPurpose } from './own-topics.ts';
import { hasSplitMark } from './split-claim.ts';
import { checkAtStart, newTopicOf } from './topic-checks.ts';

type Survey = NonNullable<StepContext['survey']>;

/**
 * Never rejects.
 * @param refusal  why the cluster's own topic did not open, if it did not
 */
export async function surveyTopics(
  cluster: KafkaCluster,
  options: KafkaOptions,
  refusal?: KafkaRefusal,
): Promise<void> {
  const { survey, topic } = cluster.context;
  if (survey === undefined) return;
  try {
    if (refusal !== undefined && !(await cluster.hasTopic(cluster.topic))) survey.onMissing(topic, refusal.message);
    if (survey.ownTopics.length === 0) return;
    for (const own of [...survey.ownTopics, { name: COMMITS_TOPIC, purpose: 'commits' } as const]) {
      if (await cluster.hasTopic(cluster.prefix + own.name)) await checkExisting(cluster, own, survey);
      else await checkMissing(cluster, { ...own, options }, survey);
    }
  } catch {
    // A start does not wait for the brokers. Each topic is checked again when it is opened.
  }
}

interface OwnTopic {
  readonly name: string;
  readonly purpose: OwnPurpose;
  readonly isChangeLog?: boolean;
}

async function checkExisting(
  cluster: KafkaCluster,
  { name, purpose, isChangeLog }: OwnTopic,
  survey: Survey,
): Promise<void> {
  // An app can run without that topic, so its first commit checks it.
  if (purpose === 'commits') return;
  const own = cluster.beside(name);
  try {
    // A change log may still take its partitions, so they are checked when it opens.
    await checkAtStart(own, purpose, purpose === 'state' && (isChangeLog === true || (await hasSplitMark(own))));
  } catch (error) {
    if (error instanceof KafkaRefusal) survey.onUnfit(error.message);
  } finally {
    await own.close();
  }
}

async function checkMissing(
  cluster: KafkaCluster,
  { name, purpose, options }: OwnTopic & { readonly options: KafkaOptions },
  survey: Survey,
): Promise<void> {
  const topic = cluster.prefix + name;
  const reason = await cluster.whyNotCreated(topic, newTopicOf(options, purpose));
  if (reason !== null) survey.onMissing(name, `topic ${topic}, for ${needsOf(purpose)}: ${reason}`);
}
