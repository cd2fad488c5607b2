/** The end of a story with streams: it closes the windows, lets the pipelines catch up, and reads the topics. */

import { idleTimesOf, lastPipelinesOf, type StreamSurvey } from '../auditor/graph.ts';
import { compareResults } from '../auditor/streams.ts';
import { isOnLog, Violation } from '../contracts.ts';
import { backendOf } from '../sites/backends.ts';
import { ask, resumeAll } from '../work/finish.ts';
import { fieldsOf } from '../work/reads.ts';
import type { Recorder } from '../work/recorder.ts';
import { graphOf, senderOf } from './sender.ts';
import { reprocess } from './steps.ts';

type Found = { readonly partition: number; readonly offset: number; readonly event: Record<string, unknown> };
type SearchPage = { readonly events: readonly Found[]; readonly next: unknown };

/** For `idleMs` to close each window in a row. It is less than a minute, after which even a stuck hold gives way. */
const IDLE_PATIENCE_MS = 50_000;
const POLL_MS = 2500;
/** On Kafka, the readers of a topic see a commit a moment after its pipeline. */
const VISIBLE_MS = 200;

export async function finishStreams(recorder: Recorder): Promise<void> {
  await resumeAll(recorder);
  const dueBeforeMs = await senderOf(recorder).closeWindows();
  await survey(recorder, dueBeforeMs);
  if (!recorder.world.mix.streams?.endsWithReprocess) return;
  for (const pipeline of lastPipelinesOf(graphOf(recorder))) {
    const { outcome, rejection } = await reprocess(recorder, 0, pipeline);
    if (outcome !== 'acknowledged') throw new Violation('once the faults end, calls succeed', `${rejection?.error}`);
  }
  await survey(recorder, dueBeforeMs);
}

async function survey(recorder: Recorder, dueBeforeMs: number): Promise<void> {
  const { clock } = recorder.world;
  const graph = graphOf(recorder);
  const began = recorder.stamp();
  const earlier = recorder.surveys.at(-1)?.streams;
  const look = async (): Promise<StreamSurvey> => {
    for (const { name } of graph.pipelines) await ask(recorder, 0, ({ app, nameOf }) => app.catchUp(nameOf(name)));
    await clock.sleep(VISIBLE_MS);
    const topics: Record<string, StreamSurvey['topics'][string]> = {};
    for (const topic of [...graph.sources.map((one) => one.topic), ...lastPipelinesOf(graph).map(({ to }) => to)])
      topics[topic] = await readTopic(recorder, topic);
    return { graph, topics, dueBeforeMs };
  };
  // Without `idleMs`, `catchUp` has to be enough.
  const isOver = (streams: StreamSurvey): boolean =>
    idleTimesOf(graph).every((idleMs) => idleMs === null) ||
    compareResults(streams).some(({ wrong }) => wrong.length > 0) ||
    compareResults(streams).every(({ topic, missing }) => missing.length === 0 && hasGrown(topic, streams, earlier));
  let streams = await look();
  for (const endMs = clock.nowMs + IDLE_PATIENCE_MS; !isOver(streams) && clock.nowMs < endMs; streams = await look())
    await clock.sleep(POLL_MS);
  const letters = (await ask(recorder, 0, ({ app }) => app.deadLetters())).map(({ topic, event, cause }) => ({
    pipeline: topic,
    id: String(fieldsOf(event).id),
    cause: cause.message,
  }));
  const nothingElse = { isRepaired: true, unfinished: [], ledger: {}, mirror: {}, runs: {}, written: 0 };
  recorder.surveys.push({ ...nothingElse, began, ended: recorder.stamp(), letters, streams });
  for (const [topic, events] of Object.entries(streams.topics))
    recorder.world.note(`at rest, ${topic} has ${events.length} events: ${JSON.stringify(events)}`);
}

/** Until a reprocess has its first result, the last round looks complete. */
function hasGrown(topic: string, { topics }: StreamSurvey, earlier: StreamSurvey | undefined): boolean {
  const before = earlier?.topics[topic]?.length ?? 0;
  return before === 0 || (topics[topic]?.length ?? 0) > before;
}

/** As the web page does. Only the broker's own page can search a topic on Kafka. */
async function readTopic(recorder: Recorder, topic: string): Promise<StreamSurvey['topics'][string]> {
  const { world } = recorder;
  const search = async (params: object): Promise<unknown> =>
    isOnLog(world.site.release)
      ? ask(recorder, 0, (shop) => shop.ask('events.search', params))
      : (await backendOf(world, 'broker')).ask('events.search', params);
  const found: Found[] = [];
  for (let before: unknown = 'end'; before !== null; ) {
    const page = (await search({ topic, before, limit: 1000 })) as SearchPage;
    found.push(...page.events);
    before = page.next;
  }
  return found
    .sort((a, b) => a.partition - b.partition || a.offset - b.offset)
    .map(({ event: { id, type, time, partitionkey, data, reprocessround } }) => ({
      type: String(type),
      key: String(partitionkey),
      timeMs: Date.parse(String(time)),
      data: fieldsOf(data),
      round: String(reprocessround ?? /~p(\w+)$/.exec(String(id))?.[1] ?? ''),
    }));
}
