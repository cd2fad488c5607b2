/** Picks the stories with streams. They have no other work, so they are cheap. */

import { Prng } from '../../simulation/prng.ts';
import type { Mix, Step, Story, Streams } from '../contracts.ts';
import { kindOf, kindsAt, pickByWeight } from '../story.ts';
import { pickDefinedGraph } from './pick-definitions.ts';
import { pickGrowingGraph, pickHeldGraph, pickOrderedGraph } from './pick-graph.ts';
import { STREAM_STEPS } from './steps.ts';

/** Those that concern any pipeline. */
const SHARED_OPERATIONS = [
  'deploy',
  'rename',
  'retention',
  'grow',
  'move',
  'backup',
  'restore',
  'continuous-backup',
  'web-first',
];

export const STREAM_KINDS = [...Object.keys(STREAM_STEPS), ...SHARED_OPERATIONS, ...kindsAt('kafka', 'fault')];
export const GRAPH_KINDS = ['feed', 'feed-backlog', 'kill'];
/** What may meet a growth. A move takes a story on the event log to Kafka. */
const BESIDE_GROWTHS = ['kill', 'kill', 'power-cut', 'power-cut', 'freeze', 'deploy', 'reprocess', 'erase-key', 'move'];
export const GROWTH_KINDS = [...new Set(['feed', 'grow', 'split-log', ...BESIDE_GROWTHS])];
export const DEFINITION_KINDS = [...STREAM_KINDS, 'split-log', 'watch'];

function pickClosing(chance: Prng): 'events' | 'advance' {
  return chance.pick(['events', 'events', 'advance'] as const);
}

function stepOf(chance: Prng, mix: Mix, kind: string, afterMs: number): Step {
  return { kind, afterMs, args: kindOf(kind).pick(chance, mix) };
}

/** Operators with state, through a few of all faults and operations. */
export function streamStoryOf(seed: number): Story {
  const chance = new Prng(seed);
  const site = seed % 4 === 0 ? 'kafka' : 'log';
  const streams = { graph: pickOrderedGraph(chance), closesBy: pickClosing(chance), hasTinyCache: seed % 7 !== 0 };
  return storyWithTroubles(seed, chance, site, streams);
}

/** Each trouble meets a feed. */
function storyWithTroubles(seed: number, chance: Prng, site: string, streams: Streams): Story {
  // Without a move, a story on the event log has no backend to lose.
  const pickTrouble = (before: readonly string[]): string => {
    const hasBackend = site === 'kafka' || before.includes('move');
    const type = chance.pick(['operation', 'fault']);
    const fitting = STREAM_KINDS.filter(
      (name) =>
        kindOf(name).type === type &&
        (kindOf(name).sites?.includes(site) ?? true) &&
        (hasBackend || !/outage|network/.test(name)),
    );
    return pickByWeight(chance, fitting, (name) => kindOf(name).weight);
  };
  const troubles: string[] = [];
  for (let count = chance.between(3, 7); count > 0; count -= 1) troubles.push(pickTrouble(troubles));
  const kinds = [...new Set(['feed', 'feed-backlog', ...troubles])];
  const mix: Mix = { site, kinds, settings: chance.next(), streams };
  const steps = [stepOf(chance, mix, 'feed', 0)];
  for (const kind of troubles) {
    const last = steps.at(-1);
    const downMs = last?.kind === 'downtime' ? Number(last.args.downMs) : 0;
    // The others follow the last trouble closely, and so overlap it.
    if (chance.chance(0.75)) {
      const work = chance.chance(0.2) ? 'feed-backlog' : 'feed';
      steps.push(stepOf(chance, mix, work, downMs + chance.pick([50, 500, 2000, 6000])));
    }
    steps.push(stepOf(chance, mix, kind, chance.pick([0, chance.below(20), chance.below(400)])));
  }
  return { seed, mix, steps: [...steps, stepOf(chance, mix, 'feed', chance.pick([0, 1000]))] };
}

/** A random graph in front of a window: live, on a backlog and through kills, in any order, and then after a reprocess. */
export function graphStoryOf(seed: number): Story {
  const chance = new Prng(seed);
  const streams = {
    graph: pickHeldGraph(chance),
    closesBy: pickClosing(chance),
    hasTinyCache: seed % 2 === 1,
    endsWithReprocess: true,
  };
  const mix: Mix = { site: seed % 10 === 0 ? 'kafka' : 'log', kinds: GRAPH_KINDS, settings: chance.next(), streams };
  const lullMs = (): number => chance.pick([0, 300, 1500, 5000]);
  const step = (kind: string, afterMs = lullMs()): Step => stepOf(chance, mix, kind, afterMs);
  const kill = (): Step => {
    const { args, ...rest } = step('kill', chance.pick([0, chance.below(100), chance.below(1000)]));
    // After a minute without progress, a hold gives way.
    return { ...rest, args: { ...args, downMs: chance.pick([10, 500, 5000]) } };
  };
  const phases = [
    [step('feed'), step('feed')],
    [step('feed-backlog')],
    [step(chance.pick(['feed', 'feed-backlog'])), kill(), step('feed')],
  ];
  const order = phases.map((steps) => ({ steps, rank: chance.next() })).sort((a, b) => a.rank - b.rank);
  return { seed, mix, steps: order.flatMap(({ steps }) => steps) };
}

/** One chain of operators, whose topic grows with open state. */
export function growthStoryOf(seed: number): Story {
  const chance = new Prng(seed);
  const site = seed % 2 === 0 ? 'kafka' : 'log';
  const graph = pickGrowingGraph(chance);
  const streams = { graph, closesBy: pickClosing(chance), hasTinyCache: seed % 3 !== 0 };
  return storyWithGrowths(seed, chance, site, streams);
}

/** A topic grows two or three times. Events keep coming, and a trouble meets each growth at any of its steps. */
function storyWithGrowths(seed: number, chance: Prng, site: string, streams: Streams): Story {
  const { graph } = streams;
  const mix: Mix = { site, kinds: GROWTH_KINDS, settings: chance.next(), streams };
  const troubles = BESIDE_GROWTHS.filter((name) => kindOf(name).sites?.includes(site) ?? true);
  const [topic = ''] = graph.growable;
  const steps = [stepOf(chance, mix, 'feed', 0)];
  const isMoved = site === 'log' && seed % 8 === 1;
  if (isMoved) steps.push({ kind: 'move', afterMs: 1000, args: { aborts: false, backAfterMs: null } });
  let partitions = graph.partitions[topic] ?? 1;
  for (let count = chance.between(2, 3); count > 0; count -= 1) {
    partitions += chance.between(1, 2);
    steps.push(
      stepOf(chance, mix, 'feed', chance.pick([3000, 15_000])),
      { kind: 'grow', afterMs: chance.pick([0, 100, 1000]), args: { topic, partitions } },
      stepOf(chance, mix, chance.pick(troubles), chance.below(site === 'kafka' ? 1200 : 200)),
      stepOf(chance, mix, 'feed', chance.below(200)),
    );
    if (isMoved && count === 2) steps.push(stepOf(chance, mix, 'split-log', chance.pick([0, 500, 5000])));
  }
  return { seed, mix, steps };
}

/** Definitions, in a story of either kind above. A subscriber to what they keep comes before each feed, unless its process has one. */
export function definitionStoryOf(seed: number): Story {
  const chance = new Prng(seed);
  const streams = {
    graph: pickDefinedGraph(chance),
    closesBy: pickClosing(chance),
    hasTinyCache: seed % 7 !== 0,
    endsWithReprocess: seed % 5 === 0,
  };
  const storyOf = seed % 4 === 1 ? storyWithGrowths : storyWithTroubles;
  const { mix, steps } = storyOf(seed, chance, seed % 3 === 0 ? 'kafka' : 'log', streams);
  const watched = steps.flatMap((step) =>
    step.kind === 'feed' ? [stepOf(chance, mix, 'watch', step.afterMs), { ...step, afterMs: 0 }] : step,
  );
  return { seed, mix: { ...mix, kinds: [...mix.kinds, 'watch'] }, steps: watched };
}
