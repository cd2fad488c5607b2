/** `events grow` for a topic at an external broker. It refuses if a pipeline would lose state, or the order of a backlog. */

import { growthsPath, withGrowth } from '../../../../core/events/groups/growths.ts';
import { isOperatorEntry, stateTopicOf } from '../../../../core/events/operators/state-log.ts';
import { unfinishedText } from '../../../../core/events/scheduling/decision.ts';
import { replyTopicOf } from '../../../../core/events/topics/names.ts';
import { updateJson } from '../../../events/shared/znodes.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { PipelineServices } from '../../running/lifecycle/make-pipeline.ts';
import type { RunningPipelines } from '../../running/lifecycle/running-pipelines.ts';

const CATCH_UP_MS = 5000;
const LOOK_MS = 50;

/** By partition. */
type ReadOffsets = Record<'end' | 'next', Readonly<Record<string, number>>>;
/** How far processes have read their partitions. */
export type Readers = (pipeline: string) => Promise<readonly ReadOffsets[]>;

/** @throws RangeError with the reason for a refusal */
export async function growExternalTopic(
  running: RunningPipelines,
  topic: string,
  partitions: number,
  readers: Readers,
): Promise<void> {
  const { services } = running;
  const { external } = services.topics.named(topic).propagator;
  const refusal = (why: string) => new RangeError(`topic ${topic} cannot grow: ${why}`);
  running.lock.checkNotHeld();
  if (external?.grow === undefined || external.layout === undefined)
    throw refusal('its propagator cannot add partitions');
  if (
    running.config.pipelines.some(({ storedName }) =>
      [stateTopicOf(storedName), replyTopicOf(storedName)].includes(topic),
    )
  )
    throw refusal('its pipeline needs it in one partition');
  if ((await external.end()) === null) throw refusal('its broker does not respond');
  const { partitions: before } = await external.layout();
  if (partitions < before)
    throw new RangeError(`topic ${topic} has ${before} partitions, and can only grow, not to ${partitions}`);
  if (partitions === before) return;
  for (const { name, stages } of running.all()) {
    const intake = stages.sink?.sink.intake;
    if (intake?.topic.name !== topic) continue;
    if (stages.sink?.sink.runs?.decisions.isOpen) throw refusal(unfinishedText(name));
    if (await intake.noticesGrowth()) continue;
    if (intake.settings.by === 'partition' && (await hasOperatorState(intake, services)))
      throw refusal(
        `the operators of pipeline ${name} keep state by partition; wait until they have none, or use a new pipeline on a new topic`,
      );
    await intake.subscription.joined();
    const problem = await backlogProblem(() => readers(name), before, services);
    if (problem !== null) throw refusal(`pipeline ${name} ${problem}`);
  }
  await recordGrowth(topic, services);
  await external.grow(partitions);
  services.seams.log.info(`topic ${topic} has grown from ${before} to ${partitions} partitions`);
}

async function hasOperatorState({ store }: Intake, { topics, closing }: PipelineServices): Promise<boolean> {
  const live = new Set<string | undefined>();
  for await (const events of topics.get(store.topic.name)?.propagator.scan(closing) ?? []) {
    for (const { data, partitionkey } of events.filter(isOperatorEntry))
      live[data === undefined ? 'delete' : 'add'](partitionkey);
  }
  return live.size > 0;
}

async function recordGrowth(
  topic: string,
  { topics, znodes, seams, closing: signal }: PipelineServices,
): Promise<void> {
  const { topicId = '', ends: offsets = [] } = (await topics.named(topic).propagator.bounds?.extent(signal)) ?? {};
  if (offsets.every((end) => end === 0)) return;
  const place = { znodes, path: growthsPath(topic), time: seams, signal };
  await updateJson(place, (json) => withGrowth(json, { topic, topicId, offsets }));
}

/** @returns null once each partition is read up to where it ended at first */
async function backlogProblem(
  read: () => Promise<readonly ReadOffsets[]>,
  partitions: number,
  { seams: { clock }, closing }: PipelineServices,
): Promise<string | null> {
  const lateMs = clock.elapsedMs() + CATCH_UP_MS;
  let ends: ReadOffsets['end'] = {};
  let behind = [...Array(partitions).keys()];
  do {
    const readers = await read();
    ends = Object.assign({}, ...readers.map(({ end }) => end), ends);
    behind = behind.filter((one) => !readers.some(({ next }) => (next[one] ?? -1) >= (ends[one] ?? Infinity)));
    if (behind.length === 0) return null;
    await clock.wait(LOOK_MS, closing);
  } while (clock.elapsedMs() <= lateMs);
  return behind.some((one) => one in ends)
    ? 'has unread events, whose keys would move: let it read them first'
    : `may have unread events, because no process responds for partitions ${behind.join(', ')}: try again`;
}
