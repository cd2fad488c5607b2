/**
 * Opens the topics of a configuration: the declared ones, those of the pipelines, their dead letters and outputs, and the change
 * logs of operators. Open topics stay as they are.
 */

import { stateTopicOf } from '../../../../core/events/operators/state-log.ts';
import { isReader } from '../../../../core/events/plan/config-shape.ts';
import { deadLetterTopicOf, replyTopicOf } from '../../../../core/events/topics/names.ts';
import type { PluginHealth } from '../../../../core/hooks/plugin-hooks.ts';
import type { EventLogAccess, HealthReport, StepContext } from '../../../../core/hooks/steps.ts';
import {
  type CheckedConfig,
  type CheckedPipeline,
  type CheckedTopic,
  makeStep,
} from '../../base/config/check-pipelines.ts';
import { Topic } from '../../base/topics/topic.ts';
import { contextOf, logsFor, type PipelineServices } from './make-pipeline.ts';

/** Each topic waits for several disk syncs. Opened together, they share them. */
const OPENED_AT_ONCE = 128;

/** @returns the names of the topics opened; if one fails, the others stay open */
export async function openTopics(
  checked: CheckedConfig,
  services: PipelineServices,
  opened: string[] = [],
): Promise<readonly string[]> {
  const openAll = async (topics: readonly CheckedTopic[]): Promise<void> => {
    const missing = topics.filter(({ name }) => services.topics.get(name) === undefined);
    for (let at = 0; at < missing.length; at += OPENED_AT_ONCE) {
      const some = missing.slice(at, at + OPENED_AT_ONCE);
      const outcomes = await Promise.allSettled(some.map((topic) => openTopic(topic, services)));
      for (const outcome of outcomes) {
        if (outcome.status === 'rejected') continue;
        services.topics.add(outcome.value);
        opened.push(outcome.value.name);
      }
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    }
  };
  await openAll(checked.topics);
  // Before anything is written: the topics may be those of another app.
  const readers = checked.pipelines.filter(({ config }) => isReader(config) && opened.includes(config.topic));
  await Promise.all(readers.map((reader) => checkOnBroker(reader, services)));
  for (const pipeline of checked.pipelines) warnOfLostLetters(pipeline, services);
  const stateful = checked.pipelines.filter((one) => needsChangeLog(one, services));
  await openAll(stateful.map((one) => needed(one, stateTopicOf(one.config.storedName), 'state')));
  return opened;
}

/**
 * Opens the state topics of handlers on the event log together. Pipelines are created one at a time, so each would otherwise wait for
 * syncs of its own. If a topic fails to open, its pipeline tries again, and reports the error under its handler's name.
 */
export async function openStateTopics({ pipelines }: CheckedConfig, services: PipelineServices): Promise<void> {
  const isLocal = ({ canPrepare, propagator }: Topic): boolean => canPrepare && propagator.external === undefined;
  const stateful = pipelines.filter(
    ({ config, handler }) => handler?.hasState && isLocal(services.topics.named(config.topic)),
  );
  for (let at = 0; at < stateful.length; at += OPENED_AT_ONCE) {
    const some = stateful.slice(at, at + OPENED_AT_ONCE);
    await Promise.allSettled(some.map((one) => services.openTopic(one, stateTopicOf(one.config.storedName), 'state')));
  }
}

/** A durable topic has settled the event by then, so its dead letter is all that is left of it. */
function warnOfLostLetters({ config }: CheckedPipeline, services: PipelineServices): void {
  const topic = services.topics.named(config.topic);
  const { deadLetter, onPoison } = config.handling;
  if (!isReader(config) || !topic.isDurable || onPoison === 'skip') return;
  const areKept = deadLetter === null ? topic.canPrepare : services.topics.named(deadLetter.topic).isDurable;
  if (areKept) return;
  const why =
    deadLetter === null
      ? `the propagator of topic ${topic.name} has no prepare`
      : `topic ${deadLetter.topic} is in memory`;
  const setting = `${config.handler === null ? 'handling' : 'handler'}.deadLetter.topic`;
  logsFor(config.name, services).seams.log.warn(
    `a restart loses its dead letters, because ${why}: set ${setting} to a topic with the propagator log or kafka`,
  );
}

/** A pipeline opens its own topics on demand, which is too late to refuse one. */
async function checkOnBroker({ config }: CheckedPipeline, { topics, closing }: PipelineServices): Promise<void> {
  const { topic, storedName, handling } = config;
  const { external } = topics.named(topic).propagator;
  await external?.checkGroup?.(storedName, closing);
  const own = [
    [stateTopicOf(storedName), 'state'],
    [handling.deadLetter?.topic ?? deadLetterTopicOf(storedName), 'letters'],
    [replyTopicOf(storedName), 'replies'],
  ] as const;
  // One that is already open is named in the configuration, so its settings are the user's choice.
  for (const [name, purpose] of own) if (topics.get(name) === undefined) await external?.checkOwnTopic?.(name, purpose);
}

/** Opens a topic that a pipeline needs for itself, or finds it open. */
export async function openOwnTopic(
  topic: Pick<CheckedTopic, 'name' | 'purpose'> & { readonly of: CheckedPipeline },
  services: PipelineServices,
): Promise<Topic> {
  const { topics, closing } = services;
  const known = topics.get(topic.name);
  if (known !== undefined) return known;
  const opened = await openTopic(needed(topic.of, topic.name, topic.purpose), services);
  const faster = topics.get(topic.name);
  if (faster === undefined && !closing.aborted) topics.add(opened);
  else await opened.close();
  closing.throwIfAborted();
  return faster ?? opened;
}

async function openTopic(needed: CheckedTopic, services: PipelineServices): Promise<Topic> {
  const { name, propagator, use } = needed;
  let health: PluginHealth | null = null;
  const report = (given: HealthReport): void => {
    health = given.state === 'ok' ? null : { ...given, plugin: use };
  };
  const made = await makeStep(propagator, 'propagator', { ...contextOfTopic(needed, services), report });
  return new Topic(name, made, {
    onPublished: (events) => services.onPublished(name, events),
    warn: (text) => services.seams.log.warn(text),
    health: () => health,
  });
}

/** The context of a topic's propagator. */
export function contextOfTopic(
  { pipeline, name, purpose, defaults }: CheckedTopic,
  services: PipelineServices,
): StepContext {
  const log = services.eventLog;
  // Here, so that it also holds for other plugins than `log` that use the event log.
  const eventLog: EventLogAccess | null = log && {
    topic: (topic, settings, reading) => log.topic(topic, settings, { ...reading, purpose, defaults }),
    reader: (topic) => log.reader(topic),
  };
  return {
    ...contextOf(pipeline ?? '', name, logsFor(pipeline ?? `topic ${name}`, { ...services, eventLog })),
    purpose,
  };
}

/** Whether the pipeline has operators with state, and a propagator that can store it in transactions. */
export function needsChangeLog(
  { config, operators }: CheckedPipeline,
  { topics }: Pick<PipelineServices, 'topics'>,
): boolean {
  const { canPrepare, propagator } = topics.named(config.topic);
  return canPrepare && propagator.canScan && operators.some(({ recipe }) => recipe.stateless !== true);
}

function needed({ config, propagator }: CheckedPipeline, name: string, purpose: CheckedTopic['purpose']): CheckedTopic {
  return { name, pipeline: config.name, use: config.propagator.use, propagator, purpose };
}
