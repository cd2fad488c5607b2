/** The end of a story with streams: it closes the windows, lets the pipelines catch up, and reads the topics. */

import { audit } from '../auditor/audit.ts';
import { idleTimesOf, lastPipelinesOf, markOf, type StoredEvent, type StreamSurvey } from '../auditor/graph.ts';
import { compareResults, wrongDiscardsIn, wrongKeptValuesIn } from '../auditor/streams.ts';
import { isOnLog, Violation } from '../contracts.ts';
import { backendOf } from '../sites/backends.ts';
import { ask, resumeAll } from '../work/finish.ts';
import { fieldsOf } from '../work/reads.ts';
import type { Recorder } from '../work/recorder.ts';
import { readKept, watchedViews } from './kept.ts';
import { graphOf, senderOf } from './sender.ts';
import { reprocess } from './steps.ts';

type Found = { readonly partition: number; readonly offset: number; readonly event: Record<string, unknown> };
type SearchPage = { readonly events: readonly Found[]; readonly next: unknown };

type Closing = { readonly advances: boolean; readonly dueBeforeMs: number };

/** For `idleMs` to close each window in a row. It is less than a minute, after which even a stuck hold gives way. */
const IDLE_PATIENCE_MS = 50_000;
/** For a subscription to connect again after the last outage. */
const WATCH_PATIENCE_MS = 30_000;
const POLL_MS = 4000;
/** On Kafka, the readers of a topic see a commit a moment after its pipeline. */
const VISIBLE_MS = 200;

export async function finishStreams(recorder: Recorder): Promise<void> {
  const [graph, sender] = [graphOf(recorder), senderOf(recorder)];
  const { closesBy = 'events', endsWithReprocess } = recorder.world.mix.streams ?? {};
  await resumeAll(recorder);
  // If all windows have `idleMs`, they have to close by themselves.
  const how = idleTimesOf(graph).includes(null) ? closesBy : 'idle';
  const closing = {
    advances: how === 'advance',
    dueBeforeMs: how === 'events' ? await sender.closeWindows() : sender.endMs,
  };
  await survey(recorder, closing);
  if (!endsWithReprocess || audit(recorder.history).length > 0) return;
  for (const pipeline of lastPipelinesOf(graph)) {
    const { outcome, rejection } = await reprocess(recorder, 0, pipeline);
    if (outcome !== 'acknowledged') throw new Violation('once the faults end, calls succeed', `${rejection?.error}`);
  }
  await survey(recorder, closing);
}

async function catchUp(recorder: Recorder, { advances, dueBeforeMs }: Closing): Promise<void> {
  for (const { name: pipeline, stages } of graphOf(recorder).pipelines) {
    // It is refused until the session of a dead process has ended.
    if (advances && stages.some((stage) => 'idleMs' in stage))
      await recorder.insist(0, { name: 'advance', pipeline, key: '', given: {} }, ({ app, nameOf }) =>
        app.advanceTime(nameOf(pipeline), dueBeforeMs),
      );
    await ask(recorder, 0, ({ app, nameOf }) => app.catchUp(nameOf(pipeline)));
  }
  await recorder.world.clock.sleep(VISIBLE_MS);
}

async function untilComplete(recorder: Recorder, closing: Closing): Promise<StreamSurvey> {
  const [{ clock }, graph, earlier] = [recorder.world, graphOf(recorder), recorder.surveys.at(-1)?.streams];
  // Without `idleMs`, `catchUp` has to be enough.
  const waits = !closing.advances && idleTimesOf(graph).some((idleMs) => idleMs !== null);
  const sources = await readTopics(
    recorder,
    graph.sources.map(({ topic }) => topic),
  );
  await catchUp(recorder, closing);
  for (const endMs = clock.nowMs + (waits ? IDLE_PATIENCE_MS : 0); ; await clock.sleep(POLL_MS)) {
    const results = await readTopics(
      recorder,
      lastPipelinesOf(graph).map(({ to }) => to),
    );
    const streams = { graph, topics: { ...sources, ...results }, dueBeforeMs: closing.dueBeforeMs, views: [] };
    if (clock.nowMs >= endMs || wrongDiscardsIn(recorder.history, graph).length > 0) return streams;
    const compared = compareResults(streams);
    if (compared.some(({ wrong }) => wrong.length > 0)) return streams;
    if (compared.every(({ topic, missing }) => missing.length === 0 && hasGrown(topic, streams, earlier)))
      return streams;
  }
}

/** `stateOf` has to be right at once. A subscription may get the last changes a moment later. */
async function withKeptValues(recorder: Recorder, streams: StreamSurvey): Promise<StreamSurvey> {
  const views = await readKept(recorder);
  const { clock } = recorder.world;
  for (const endMs = clock.nowMs + WATCH_PATIENCE_MS; ; await clock.sleep(POLL_MS)) {
    const watched = await watchedViews(recorder);
    if (clock.nowMs >= endMs || wrongKeptValuesIn({ ...streams, views: watched }).length === 0)
      return { ...streams, views: [...views, ...watched] };
  }
}

async function survey(recorder: Recorder, closing: Closing): Promise<void> {
  const began = recorder.stamp();
  const streams = await withKeptValues(recorder, await untilComplete(recorder, closing));
  const stragglers = graphOf(recorder).sources.flatMap(({ topic, hasStragglers }) => (hasStragglers ? topic : []));
  const all = await ask(recorder, 0, ({ app }) => app.deadLetters());
  // The auditor knows which of those events are late, and compares the results.
  const unexpected = all.filter(({ topic, setAside }) => setAside?.cause !== 'late' || !stragglers.includes(topic));
  const letters = unexpected.map(({ topic, event, cause }) => ({
    pipeline: topic,
    id: markOf(fieldsOf(fieldsOf(event).data)),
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

async function readTopics(recorder: Recorder, names: readonly string[]): Promise<StreamSurvey['topics']> {
  const topics: Record<string, StoredEvent[]> = {};
  for (const name of names) topics[name] = await readTopic(recorder, name);
  return topics;
}

/** As the web page does. Only the broker's own page can search a topic on Kafka. */
async function readTopic(recorder: Recorder, topic: string): Promise<StoredEvent[]> {
  const { world } = recorder;
  const search = async (params: object): Promise<unknown> =>
    isOnLog(world.site.release)
      ? ask(recorder, 0, (shop) => shop.ask('events.search', params))
      : (await backendOf(world, 'broker')).ask('events.search', params);
  const found: Found[] = [];
  for (let before: unknown = 'end'; before !== null;) {
    const page = (await search({ topic, before, limit: 1000 })) as SearchPage;
    found.push(...page.events);
    before = page.next;
  }
  return found
    .sort((a, b) => a.partition - b.partition || a.offset - b.offset)
    .map(({ partition, event: { id, type, time, partitionkey, data, reprocessround } }) => ({
      type: String(type),
      key: String(partitionkey),
      timeMs: Date.parse(String(time)),
      data: fieldsOf(data),
      partition,
      round: String(reprocessround ?? /~p(\w+)$/.exec(String(id))?.[1] ?? ''),
    }));
}
