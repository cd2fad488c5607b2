/** Tells a start which topics its pipelines cannot have, so that one message can name them all (E77). It creates nothing. */

import type { createTopicsV7 } from '@platformatic/kafka';
import type { StepContext } from 'threadkeeper/plugin';
import { isRefusal, type KafkaCluster, KafkaRefusal, kafkaCode } from './cluster.ts';
import type { KafkaOptions } from './options.ts';
import { COMMITS_TOPIC, needsOf, type OwnPurpose } from './own-topics.ts';
import { checkAtStart, newTopicOf } from './topic-checks.ts';

const VALIDATE_TIMEOUT_MS = 10_000;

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
}

async function checkExisting(cluster: KafkaCluster, { name, purpose }: OwnTopic, survey: Survey): Promise<void> {
  // An app can run without that topic, so its first commit checks it.
  if (purpose === 'commits') return;
  const own = cluster.beside(name);
  try {
    await checkAtStart(own, purpose);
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
  const reason = await whyNotCreated(cluster, topic, newTopicOf(options, purpose));
  if (reason !== null) survey.onMissing(name, `topic ${topic}, for ${needsOf(purpose)}: ${reason}`);
}

/** Asks for a dry run, which applies the cluster's ACLs and policy. @returns null unless the brokers refuse it */
async function whyNotCreated(cluster: KafkaCluster, name: string, options: KafkaOptions): Promise<string | null> {
  if (!options.create) return 'it does not exist or the ACLs hide it, and the option create is false';
  const topic = {
    name,
    numPartitions: options.partitions ?? -1,
    replicationFactor: options.replicas ?? -1,
    assignments: [],
    configs: Object.entries(options.settings).map(([config, value]) => ({ name: config, value })),
  };
  const request: createTopicsV7.CreateTopicsRequest = [[topic], VALIDATE_TIMEOUT_MS, true];
  try {
    await cluster.call('CreateTopics', await cluster.controller(), request);
    return null;
  } catch (error) {
    return isRefusal(kafkaCode(error)) ? `Kafka cannot create it: ${cluster.explain(error)}` : null;
  }
}
