/** The steps that only stories with streams have. */

import type { Prng } from '../../simulation/prng.ts';
import { ERASED, type Graph, inputsOf, lastPipelinesOf, type StreamPipeline } from '../auditor/graph.ts';
import { possible } from '../auditor/history.ts';
import type { Mix, StepKinds } from '../contracts.ts';
import { EVERY_KEY, inPause } from '../work/commands.ts';
import { callStep } from '../work/picks.ts';
import type { Recorder } from '../work/recorder.ts';
import { type Feed, graphOf, KEY_COUNT, senderOf } from './sender.ts';

const HOUR_MS = 3_600_000;

function pickFeed(chance: Prng): Feed {
  const [first, count] = [chance.below(KEY_COUNT), chance.pick([1, 3, KEY_COUNT, KEY_COUNT])];
  return {
    seed: chance.next(),
    publishes: chance.between(1, 5),
    eventsMax: chance.pick([2, 8, 16]),
    everyMs: chance.pick([0, 5, 300]),
    skipMs: chance.pick([0, 0, 0, 0, 5000, 9 * HOUR_MS]),
    keys: Array.from({ length: count }, (_, at) => (first + at) % KEY_COUNT),
  };
}

function namesOf({ streams }: Mix): string[] {
  return streams?.graph.pipelines.map(({ name }) => name) ?? [];
}

/** No pipeline runs while one that feeds it is paused, because that would hold nothing. */
async function whilePaused(recorder: Recorder, via: number, meanwhile: () => Promise<void>): Promise<void> {
  const names = namesOf(recorder.world.mix);
  for (const pipeline of names.toReversed())
    await recorder.insist(via, { name: 'pause', pipeline, ...EVERY_KEY, given: { only: undefined } }, (shop) =>
      shop.app.pause(shop.nameOf(pipeline)),
    );
  await meanwhile();
  for (const pipeline of names)
    await recorder.insist(via, { name: 'resume', pipeline, ...EVERY_KEY, given: {} }, (shop) =>
      shop.app.resume(shop.nameOf(pipeline)),
    );
}

/** The earliest pipeline from which `downstream` reaches this one. It refuses to pass a topic that has two writers. */
function headOf(graph: Graph, pipeline: StreamPipeline): StreamPipeline {
  const writers = inputsOf(pipeline).map((topic) => graph.pipelines.filter(({ to }) => to === topic));
  const [only] = writers.find(({ length }) => length === 1) ?? [];
  return only === undefined ? pipeline : headOf(graph, only);
}

/** Computes the results of a last pipeline again, with as many of its feeders as one call can take. */
export function reprocess(recorder: Recorder, via: number, last: StreamPipeline) {
  const { name } = headOf(graphOf(recorder), last);
  return recorder.call(via, { name: 'reprocess', pipeline: name, key: last.to, given: {} }, async ({ app, nameOf }) => {
    const options = { downstream: name !== last.name };
    await app.reprocess(nameOf(name), options).catch((error: unknown) => {
      // An erase may have removed the first events of a partition. The operator then follows the refusal's advice.
      const hasErased = possible(recorder.history, 'erase').length > 0;
      if (!hasErased || !String(error).includes('no longer has its first events')) throw error;
      return app.reprocess(nameOf(name), { ...options, from: 'start' });
    });
  });
}

/** Whether one key's events change the results of others: by making them late, or in a window over all keys. */
function mixesKeys({ sources, pipelines }: Graph): boolean {
  return (
    sources.some(({ hasStragglers }) => hasStragglers) ||
    pipelines.some(({ merges }) => merges.some(({ key }) => key === 'type'))
  );
}

function erase(recorder: Recorder, via: number, key: string): Promise<void> {
  const topics = lastPipelinesOf(graphOf(recorder)).map(({ to }) => to);
  return recorder.insist(via, { name: 'erase', pipeline: null, key, given: {} }, async ({ app }, { thread }) => {
    const { left } = await app.erase(key, { topics });
    return { left, files: thread.computer.disk.find(key).filter((path) => path.startsWith('/world/app/')) };
  });
}

export const STREAM_STEPS: StepKinds = {
  feed: callStep({
    type: 'work',
    weight: 5,
    pick: pickFeed,
    play: (feed, recorder, via) => senderOf(recorder).inTurn(() => senderOf(recorder).feed(feed, via)),
  }),

  'feed-backlog': callStep({
    type: 'work',
    pick: (chance) => ({ ...pickFeed(chance), publishes: chance.between(6, 16), everyMs: 0 }),
    play(feed, recorder, via) {
      const sender = senderOf(recorder);
      return sender.inTurn(() => whilePaused(recorder, via, () => sender.feed(feed, via)));
    },
  }),

  'pause-stream': callStep({
    type: 'operation',
    pick: (chance, mix) => ({ name: chance.pick(namesOf(mix)), forMs: chance.pick([100, 3000, 10_000]) }),
    play: ({ name, forMs }, recorder, via) =>
      inPause(recorder, via, { pipeline: name, only: undefined }, () => recorder.world.clock.sleep(forMs)),
  }),

  /** Feeds a new key, and erases it again. */
  'erase-key': callStep({
    type: 'operation',
    pick: (chance) => ({ ...pickFeed(chance), afterMs: chance.pick([0, 10, 2000]) }),
    async play({ afterMs, ...feed }, recorder, via) {
      if (mixesKeys(graphOf(recorder))) return;
      const key = ERASED + recorder.newId();
      await senderOf(recorder).inTurn(() => senderOf(recorder).feed(feed, via, key));
      await recorder.world.clock.sleep(afterMs);
      await erase(recorder, via, key);
    },
  }),

  reprocess: callStep({
    type: 'operation',
    weight: 2,
    pick: (chance) => ({ index: chance.below(2) }),
    async play({ index }, recorder, via) {
      const lasts = lastPipelinesOf(graphOf(recorder));
      const last = lasts[index % lasts.length];
      if (last !== undefined) await reprocess(recorder, via, last);
    },
  }),
};
