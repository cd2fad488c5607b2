/**
 * Picks the story of a seed. Each seed leaves out about half of the kinds of steps, so that the others meet often (Groce et al., "Swarm
 * Testing", ISSTA 2012).
 */

import { Prng } from '../simulation/prng.ts';
import { pipelinesOf } from './app/program.ts';
import type { Mix, Step, StepKind, Story } from './contracts.ts';
import { GROWTH_OPERATIONS } from './operations/data.ts';
import { KEPT_STEPS } from './streams/kept.ts';
import { STREAM_STEPS } from './streams/steps.ts';
import { SITES, STEP_KINDS, WOVEN_GROUPS, WOVEN_KINDS } from './tables.ts';

/** A step on Kafka costs several times as much. */
const STEPS = { min: 20, max: 120, maxOnKafka: 60 };
/** The usual waits of the app's timers, delays and schedule. What follows such a lull meets the work that comes due. */
const LULLS_MS = [3000, 8000, 12_000, 15_000, 20_000, 20_000];
/** Each thread loads the product anew, so most seeds have none. */
const THREADS = [0, 0, 0, 0, 0, 0, 1, 2];
/** How often long work begins just before a step. */
const AMID_WORK = { work: 0, operation: 0.1, fault: 0.5 };

export function kindOf(name: string): StepKind {
  const kind = STEP_KINDS[name] ?? STREAM_STEPS[name] ?? GROWTH_OPERATIONS[name] ?? KEPT_STEPS[name];
  if (kind === undefined) throw new RangeError(`there is no step ${name}`);
  return kind;
}

export function kindsAt(site: string, type: StepKind['type']): string[] {
  return Object.keys(STEP_KINDS).filter(
    (name) => kindOf(name).type === type && (kindOf(name).sites?.includes(site) ?? true),
  );
}

export function storyOf(seed: number): Story {
  const chance = new Prng(seed);
  // A weight for the pools would shift the stories of all other seeds.
  const site = seed % 10 === 2 ? 'pools' : pickByWeight(chance, Object.keys(SITES), (name) => SITES[name]?.weight);
  const some = (type: StepKind['type']): string[] => {
    const all = kindsAt(site, type).filter((name) => !(name in WOVEN_KINDS));
    const share = chance.pick([0.2, 0.5, 0.8]);
    const kept = all.length === 0 ? null : chance.pick(all);
    return all.filter((name) => chance.chance(share) || name === kept);
  };
  let work = some('work');
  if (site === 'pools') work = [...new Set([...work, 'child', 'keyed-child'])];
  // Reads alone would need no pipeline.
  while (pipelinesOf({ site, kinds: work, settings: 0 }).length === 0) work = some('work');
  const kinds = [...work, ...some('operation'), ...some('fault')];
  const mix: Mix = { site, kinds, settings: chance.next(), threads: chance.pick(THREADS) };
  const story = { seed, mix, steps: pickSteps(chance, mix) };
  if (seed % 2 === 0) return story;
  return WOVEN_GROUPS.reduce<Story>((before, group) => withWovenSteps(chance, before, Object.keys(group)), story);
}

/** Adds each woven kind once or twice, just before an operation or a fault. All other steps keep their times. */
function withWovenSteps(chance: Prng, story: Story, kinds: readonly string[]): Story {
  const mix = { ...story.mix, kinds: [...story.mix.kinds, ...kinds] };
  const steps = [...story.steps];
  for (const kind of [...kinds, chance.pick(kinds)]) {
    const troubles = steps.filter((step) => kindOf(step.kind).type !== 'work');
    const next = chance.pick(troubles.length > 0 ? troubles : steps);
    steps.splice(steps.indexOf(next), 0, { kind, afterMs: 0, args: kindOf(kind).pick(chance, mix) });
  }
  return { ...story, mix, steps };
}

/** Bursts of steps, with a few breaks in which timers, retries and schedules come due. */
function pickSteps(chance: Prng, mix: Mix): Step[] {
  const shares = { work: 1, operation: chance.pick([0.05, 0.15, 0.3]), fault: chance.pick([0, 0.03, 0.06, 0.12]) };
  const longGapMs = chance.pick([100, 1000, 5000]);
  const count = chance.between(STEPS.min, mix.site === 'log' ? STEPS.max : STEPS.maxOnKafka);
  const breaks = chance.pick([1, 2, 3]);
  const steps: Step[] = [];
  const add = (kind: string, gapMs: number): void => {
    const last = steps.at(-1);
    // All the rest of the story would otherwise fall into the downtime, and do nothing.
    const downMs = last?.kind === 'downtime' ? Number(last.args.downMs) : 0;
    steps.push({ kind, afterMs: downMs + gapMs, args: kindOf(kind).pick(chance, mix) });
  };
  // Most work is soon over, and a fault or an operation finds little in an idle app.
  const addAmidWork = (kind: string, gapMs: number): void => {
    const isAmidWork = chance.chance(AMID_WORK[kindOf(kind).type]);
    if (isAmidWork) add('long-work', gapMs);
    add(kind, isAmidWork ? chance.between(50, 1000) : gapMs);
  };
  const anyOf = (type: StepKind['type']): string => {
    const kinds = mix.kinds.filter((name) => kindOf(name).type === type);
    return pickByWeight(chance, kinds, (name) => kindOf(name).weight);
  };
  while (steps.length < count) {
    const type = pickByWeight(chance, ['work', 'operation', 'fault'] as const, (one) => shares[one]);
    const gapMs = chance.pick([0, chance.below(10), chance.below(100), chance.below(longGapMs)]);
    addAmidWork(anyOf(type), gapMs);
    // An operation is soon over, and a fault would rarely meet it by chance.
    if (type === 'operation' && chance.chance(2 * shares.fault)) add(anyOf('fault'), chance.skewed(0, 100));
    if (!chance.chance(breaks / count)) continue;
    const lullMs = chance.pick(LULLS_MS) + chance.between(-20, 40);
    if (shares.fault > 0 && chance.chance(0.5)) addAmidWork('downtime', chance.pick([5, 50, 500]));
    else addAmidWork(anyOf(shares.fault > 0 && chance.chance(0.7) ? 'fault' : 'operation'), lullMs);
  }
  return steps;
}

/** The story with only the steps at these indexes, each at its old time. */
export function partOf(story: Story, indexes: readonly number[]): Story {
  let skippedMs = 0;
  const steps = story.steps.flatMap((step, index) => {
    const afterMs = skippedMs + step.afterMs;
    skippedMs = indexes.includes(index) ? 0 : afterMs;
    return indexes.includes(index) ? { ...step, afterMs } : [];
  });
  return { ...story, steps };
}

export function pickByWeight<Item>(
  chance: Prng,
  items: readonly Item[],
  weightOf: (item: Item) => number | undefined,
): Item {
  const weights = items.map((item) => weightOf(item) ?? 1);
  let left = chance.unit() * weights.reduce((sum, weight) => sum + weight, 0);
  for (const [index, item] of items.entries()) {
    left -= weights[index] ?? 0;
    if (left < 0) return item;
  }
  return chance.pick(items);
}
