/**
 * Opens the topics of a configuration: the declared ones, those of the pipelines, their dead letters and outputs, and the change
 * logs of operators. Open topics stay as they are.
 */

import { flowOf, isReader } from '../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import { deadLetterTopicOf, replyTopicOf, stateTopicOf } from '../../../core/events/topics/names.ts';
import type { PluginHealth } from '../../../core/hooks/plugin-hooks.ts';
import type { SplitRequest } from '../../../core/hooks/split-change-log.ts';
import type { EventLogAccess, HealthReport, StepContext } from '../../../core/hooks/steps.ts';
import { ErasedEvents } from '../../events/shared/erased-events.ts';
import { InputsTopic } from '../../streams/inputs/inputs-topic.ts';
import {
  type CheckedConfig,
  type CheckedPipeline,
  type CheckedTopic,
  makeStep,
} from '../base/config/check-pipelines.ts';
import { Topic } from '../base/topics/topic.ts';
import type { PipelineServices } from './make-pipeline.ts';
import { type BaseServices, contextOf, logsFor, type StepServices } from './services.ts';
import { reportTopicProblems, type TopicProblem } from './topic-problems.ts';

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
    const problems: TopicProblem[] = [];
    const failures: unknown[] = [];
    const open = async (topic: CheckedTopic): Promise<Topic> => {
      const survey = surveyOf(topic, checked, problems);
      const definition = checked.pipelines.find(({ config }) => config.topic === topic.name && isMergedStream(config));
      if (definition === undefined) return await openTopic(topic, services, survey);
      const state = { ...needed(definition, stateTopicOf(definition.config.storedName), 'state'), input: undefined };
      if (services.topics.get(state.name) === undefined) {
        services.topics.add(await openTopic({ ...state, isChangeLog: hasOperatorState(definition) }, services, survey));
        opened.push(state.name);
      }
      return new InputsTopic(definition.config, services);
    };
    for (let at = 0; at < missing.length; at += OPENED_AT_ONCE) {
      for (const outcome of await Promise.allSettled(missing.slice(at, at + OPENED_AT_ONCE).map(open))) {
        if (outcome.status === 'rejected') failures.push(outcome.reason);
        else {
          services.topics.add(outcome.value);
          opened.push(outcome.value.name);
        }
      }
      // Only missing topics are a reason to look at the rest.
      if (failures.length > problems.length) break;
    }
    if (problems.length > 0) reportTopicProblems(problems, services.seams.log);
    if (failures.length > 0) throw failures[0];
  };
  await openAll(checked.topics);
  // Before anything is written: the topics may be those of another app.
  const readers = checked.pipelines.filter(({ config }) => isReader(config) && opened.includes(config.topic));
  await Promise.all(readers.map((reader) => checkGroup(reader, services)));
  await Promise.all(checked.pipelines.map((pipeline) => checkFilters(pipeline, services)));
  for (const pipeline of checked.pipelines) warnOfLostLetters(pipeline, services);
  const stateful = checked.pipelines.filter((one) => needsChangeLog(one, services));
  const changeLogs = stateful.map((one) => needed(one, stateTopicOf(one.config.storedName), 'state'));
  await openAll(changeLogs.map((one) => ({ ...one, isChangeLog: true })));
  return opened;
}

/**
 * Opens the state topics of handlers on the event log together. Pipelines are created one at a time, so each would otherwise wait for
 * syncs of its own. If a topic fails to open, its pipeline tries again, and reports the error under its handler's name.
 */
export async function openStateTopics({ pipelines }: CheckedConfig, services: BaseServices): Promise<void> {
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
function warnOfLostLetters({ config }: CheckedPipeline, services: BaseServices): void {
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

async function checkGroup({ config }: CheckedPipeline, { topics, closing }: PipelineServices): Promise<void> {
  await topics.named(config.topic).broker?.checkGroup?.(config.storedName, closing);
}

/** Another program may have created a topic as a compacted one, which the configuration does not show. @throws RangeError */
async function checkFilters({ config }: CheckedPipeline, { topics }: PipelineServices): Promise<void> {
  for (const { topic, refusal } of config.operators.flatMap((step) => flowOf(step).undecidedFilters ?? [])) {
    const { policy = 'delete' } = (await topics.named(topic).propagator.rewind?.cleanup?.()) ?? {};
    if (policy !== 'delete') throw new RangeError(`pipeline ${config.name} ${refusal}`);
  }
}

type Survey = NonNullable<StepContext['survey']>;

/** A pipeline opens its own topics on demand, which is too late to refuse one. So the propagator of its topic looks at them now. */
function surveyOf({ name, propagator }: CheckedTopic, checked: CheckedConfig, problems: TopicProblem[]): Survey {
  const readers = checked.pipelines.filter(({ config }) => config.topic === name && isReader(config));
  const stateful = readers.filter((one) => one.handler?.hasState || hasOperatorState(one));
  const required = new Set([name, ...stateful.map(({ config }) => stateTopicOf(config.storedName))]);
  return {
    // The settings of a topic that the configuration names are the user's choice.
    ownTopics: readers.flatMap(ownTopicsOf).filter((own) => !checked.topics.some((one) => one.name === own.name)),
    onMissing: (topic, text) => void problems.push({ text, propagator, refusesStart: required.has(topic) }),
    onUnfit: (text) => void problems.push({ text, propagator, refusesStart: true }),
  };
}

function ownTopicsOf(pipeline: CheckedPipeline): Survey['ownTopics'] {
  const { storedName, handling } = pipeline.config;
  return [
    { name: stateTopicOf(storedName), purpose: 'state', isChangeLog: hasOperatorState(pipeline) },
    { name: handling.deadLetter?.topic ?? deadLetterTopicOf(storedName), purpose: 'letters' },
    { name: replyTopicOf(storedName), purpose: 'replies' },
  ];
}

/** Opens a topic that a pipeline needs for itself, or finds it open. */
export function openOwnTopic(
  topic: Pick<CheckedTopic, 'name' | 'purpose'> & { readonly of: CheckedPipeline },
  services: PipelineServices,
): Promise<Topic> {
  return openOnDemand(needed(topic.of, topic.name, topic.purpose), services);
}

/** Opens a topic that the configuration does not name, or finds it open. */
export async function openOnDemand(topic: CheckedTopic, services: PipelineServices): Promise<Topic> {
  const { topics, closing } = services;
  const known = topics.get(topic.name);
  if (known !== undefined) return known;
  const opened = await openTopic(topic, services);
  const faster = topics.get(topic.name);
  if (faster === undefined && !closing.aborted) topics.add(opened);
  else await opened.close();
  closing.throwIfAborted();
  return faster ?? opened;
}

async function openTopic(needed: CheckedTopic, services: PipelineServices, survey?: Survey): Promise<Topic> {
  const { name, propagator, use } = needed;
  let health: PluginHealth | null = null;
  const report = (given: HealthReport): void => {
    health = given.state === 'ok' ? null : { ...given, plugin: use };
  };
  const made = await makeStep(propagator, 'propagator', {
    ...contextOfTopic(needed, services),
    report,
    ...(needed.purpose === 'state' && { split: splitRequestOf(needed, services) }),
    ...(survey && { survey }),
  });
  const { znodes, seams } = services;
  const keepsErased = made.external !== undefined && needed.purpose !== 'state';
  return new Topic(name, made, {
    erased: keepsErased ? new ErasedEvents({ topic: name, propagator: made, znodes, seams }) : null,
    onPublished: (events) => services.onPublished(name, events),
    showsOwn: services.isRecorded,
    warn: (text) => services.seams.log.warn(text),
    health: () => health,
  });
}

function splitRequestOf({ input, isChangeLog = false }: CheckedTopic, services: PipelineServices): SplitRequest {
  return {
    isChangeLog,
    inputPartitions: async () => (input === undefined ? 1 : await partitionsOf(services.topics.named(input))),
  };
}

/** It waits while the broker is away. */
export async function partitionsOf({ propagator }: Topic): Promise<number> {
  return (await propagator.external?.layout?.())?.partitions ?? propagator.partitionCount() ?? 1;
}

/** The context of a topic's propagator. */
export function contextOfTopic(
  { pipeline, name, purpose, defaults, isChangeLog }: CheckedTopic,
  services: StepServices,
): StepContext {
  const log = services.eventLog;
  // Here, so that it also holds for other plugins than `log` that use the event log.
  const eventLog: EventLogAccess | null = log && {
    topic: (topic, settings, reading) => log.topic(topic, settings, { ...reading, purpose, defaults, isChangeLog }),
    reader: (topic) => log.reader(topic),
  };
  return {
    ...contextOf(pipeline ?? '', name, logsFor(pipeline ?? `topic ${name}`, { ...services, eventLog })),
    purpose,
  };
}

/** Whether the pipeline has operators with state, and a propagator that can store it in transactions. */
export function needsChangeLog(pipeline: CheckedPipeline, { topics }: Pick<BaseServices, 'topics'>): boolean {
  const { canPrepare, propagator } = topics.named(pipeline.config.topic);
  return canPrepare && propagator.canScan && hasOperatorState(pipeline);
}

function hasOperatorState({ operators }: CheckedPipeline): boolean {
  return operators.some(({ recipe }) => recipe.stateless !== true);
}

function needed({ config, propagator }: CheckedPipeline, name: string, purpose: CheckedTopic['purpose']): CheckedTopic {
  return { name, pipeline: config.name, use: config.propagator.use, propagator, purpose, input: config.topic };
}
