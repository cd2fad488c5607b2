/** `events grow` for a topic at an external broker. It refuses if a pipeline would lose state, or the order of a backlog. */

import { growthsPath, withGrowth } from '../../../../core/events/groups/growths.ts';
import { unfinishedText } from '../../../../core/events/scheduling/decision.ts';
import { replyTopicOf, stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { StateMovers } from '../../../events/shared/state-movers.ts';
import { updateJson } from '../../../events/shared/znodes.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { BaseServices } from '../../lifecycle/services.ts';
import type { OtherProcesses, WritePause } from '../reprocess/other-processes.ts';
import { type TopicGrowth, withStateMoves } from './state-moves.ts';
import { PAUSE_MS_MAX, pauseOwnWrites } from './write-pause.ts';

const CATCH_UP_MS = 5000;
const LOOK_MS = 50;

/** By partition. */
type Offsets = Readonly<Record<string, number>>;
/** How far processes have read and settled their partitions. */
export type Readers = (
  pipeline: string,
) => Promise<readonly { readonly end: Offsets; readonly next: Offsets; readonly unsettled?: Offsets }[]>;

interface Processes {
  readonly readers: Readers;
  readonly others: OtherProcesses;
}

interface Attempt extends TopicGrowth, Processes {
  readonly running: RunningPipelines;
  readonly from: number;
  /** @throws RangeError unless it gets null */
  readonly refuse: (why: string | null) => void;
}

/** @throws RangeError with the reason for a refusal */
export async function growExternalTopic(
  running: RunningPipelines,
  growth: TopicGrowth,
  processes: Processes,
): Promise<void> {
  const { topic, partitions } = growth;
  const { services } = running;
  const { external } = services.topics.named(topic).propagator;
  const refusal = (why: string) => new RangeError(`topic ${topic} cannot grow: ${why}`);
  const refuse = (why: string | null): void => {
    if (why !== null) throw refusal(why);
  };
  running.lock.check('growth');
  if (external?.grow === undefined || external.layout === undefined)
    throw refusal('its propagator cannot add partitions');
  const [layout, grow] = [external.layout.bind(external), external.grow.bind(external)];
  for (const { storedName } of running.config.pipelines) {
    if (topic === replyTopicOf(storedName)) throw refusal('its pipeline needs it in one partition');
    if (topic === stateTopicOf(storedName))
      throw refusal(
        `a change log has one partition, or is split and grows with its pipeline's input. To split that of a pipeline with operators, run "threadkeeper events move ${topic} --split"`,
      );
  }
  if ((await external.end()) === null) throw refusal('its broker does not respond');
  await withStateMoves(running, growth, processes.others, async (movers) => {
    const { partitions: from } = await layout();
    if (partitions < from)
      throw new RangeError(`topic ${topic} has ${from} partitions, and can only grow, not to ${partitions}`);
    if (partitions === from) return;
    const attempt = { ...growth, ...processes, running, from, refuse };
    refuse(await movers.check(from));
    await checkReaders(attempt);
    const add = async (): Promise<void> => {
      await recordGrowth(topic, services);
      await grow(partitions);
    };
    await (movers.groups.length === 0 ? add() : whileStopped(attempt, movers, add));
    services.seams.log.info(`topic ${topic} has grown from ${from} to ${partitions} partitions`);
  });
}

async function checkReaders({ running, topic, readers, from, refuse }: Attempt): Promise<void> {
  for (const { name, stages } of running.all()) {
    const intake = stages.sink?.sink.intake;
    if (intake?.topic.name !== topic) continue;
    await stages.sink?.sink.runs?.decisions.untilSwept();
    if (stages.sink?.sink.runs?.decisions.isOpen) refuse(unfinishedText(name));
    if (await intake.noticesGrowth()) continue;
    await intake.subscription.joined();
    const problem = await backlogProblem(() => readers(name), from, running.services);
    refuse(problem && `pipeline ${name} ${problem}`);
  }
}

/** Pauses the app's writes to the topic, lets the operators handle all that it has, and stops them. */
async function whileStopped(attempt: Attempt, movers: StateMovers, add: () => Promise<void>): Promise<void> {
  const { running, topic, partitions, others, readers, from, refuse } = attempt;
  const { services } = running;
  const pause = async (request: WritePause): Promise<string | null> => {
    const [isOver, problem] = await Promise.all([pauseOwnWrites(services, request), others.pauseOthers(request)]);
    return problem || (isOver ? null : 'a write has not ended');
  };
  // Adding the partitions takes time too.
  const lateMs = services.seams.clock.elapsedMs() + 0.75 * PAUSE_MS_MAX;
  try {
    const problem = await pause({ topic, partitions });
    if (problem && !(await movers.areEmpty())) refuse(`its writers have to pause, but ${problem}`);
    // Unlike the ends that readers see, these include a transaction whose marker is on its way.
    const end = Object.fromEntries(await services.topics.named(topic).propagator.writtenEnds());
    const catchUp = async ({ name, storedName }: PipelineConfig): Promise<void> => {
      const settled = async () => (await readers(name)).map(({ unsettled = {} }) => ({ end, next: unsettled }));
      const backlog = await backlogProblem(settled, from, services);
      if (backlog !== null && !(await movers.goOnWithout(storedName))) refuse(`pipeline ${name} ${backlog}`);
    };
    await Promise.all(running.config.pipelines.filter((one) => movers.groups.includes(one.storedName)).map(catchUp));
    refuse(await movers.stop(from));
    if (services.seams.clock.elapsedMs() > lateMs) refuse('its writers cannot pause any longer: try again');
    await add();
  } catch (error) {
    await pause({ topic, partitions: 0 }).catch(() => {}); // it also ends by itself
    throw error;
  }
}

async function recordGrowth(topic: string, { topics, znodes, seams, closing: signal }: BaseServices): Promise<void> {
  const { topicId = '', ends: offsets = [] } = (await topics.named(topic).propagator.bounds?.extent(signal)) ?? {};
  if (offsets.every((end) => end === 0)) return;
  const place = { znodes, path: growthsPath(topic), time: seams, signal };
  await updateJson(place, (json) => withGrowth(json, { topic, topicId, offsets }));
}

/** @returns null once each partition is read up to where it ended at first */
async function backlogProblem(
  read: () => ReturnType<Readers>,
  partitions: number,
  { seams: { clock }, closing }: BaseServices,
): Promise<string | null> {
  const lateMs = clock.elapsedMs() + CATCH_UP_MS;
  let ends: Offsets = {};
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
