/** `events grow` for a topic at an external broker. It refuses if a pipeline would lose state, or the order of a backlog. */

import { readStateEvent, stateTopicOf } from '../../../../core/events/operators/state-log.ts';
import { replyTopicOf } from '../../../../core/events/topics/names.ts';
import type { Intake } from '../intake/intake.ts';
import type { PipelineServices } from '../lifecycle/make-pipeline.ts';
import type { RunningPipelines } from '../lifecycle/running-pipelines.ts';

const CATCH_UP_MS = 5000;
const LOOK_MS = 50;

/** @throws RangeError with the reason for a refusal */
export async function growExternalTopic(running: RunningPipelines, topic: string, partitions: number): Promise<void> {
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
    if (intake?.topic.name !== topic || intake.movesKeys) continue;
    if (intake.settings.by === 'partition' && (await hasOperatorState(intake, services)))
      throw refusal(
        `the operators of pipeline ${name} keep state by partition; wait until they have none, or use a new pipeline on a new topic`,
      );
    if (!(await catchesUp(intake, services)))
      throw refusal(`pipeline ${name} has unread events, whose keys would move: let it read them first`);
  }
  await external.grow(partitions);
  services.seams.log.info(`topic ${topic} has grown from ${before} to ${partitions} partitions`);
}

async function hasOperatorState({ store }: Intake, { topics, closing }: PipelineServices): Promise<boolean> {
  const live = new Set<string | undefined>();
  for await (const events of topics.get(store.topic.name)?.propagator.scan(closing) ?? []) {
    for (const { data, partitionkey } of events.filter((event) => readStateEvent(event) !== null))
      live[data === undefined ? 'delete' : 'add'](partitionkey);
  }
  return live.size > 0;
}

async function catchesUp({ subscription }: Intake, { seams: { clock }, closing }: PipelineServices): Promise<boolean> {
  const lateMs = clock.elapsedMs() + CATCH_UP_MS;
  await subscription.joined();
  for (const partition of [...subscription.assignments().keys()]) {
    const { end } = await subscription.offsetsOf(partition);
    while ((await subscription.offsetsOf(partition)).next < end) {
      if (clock.elapsedMs() > lateMs) return false;
      await clock.wait(LOOK_MS, closing);
    }
  }
  return true;
}
