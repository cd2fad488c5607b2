/**
 * Picks the story of a seed. Each seed leaves out about half of the kinds of steps, so that the others meet often (Groce et al., "Swarm
 * Testing", ISSTA 2012).
 */

import { Prng } from '../simulation/prng.ts';
import { pipelinesOf } from './app/program.ts';
import type { Mix, Step, StepKind, Story } from './contracts.ts';
import { SITES, STEP_KINDS } from './tables.ts';

const STEPS = { min: 20, max: 120 };

export function kindOf(name: string): StepKind {
  const kind = STEP_KINDS[name];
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
  const site = pickByWeight(chance, Object.keys(SITES), (name) => SITES[name]?.weight);
  const some = (type: StepKind['type']): string[] => {
    const [all, share] = [kindsAt(site, type), chance.pick([0.2, 0.5, 0.8])];
    const kept = all.length === 0 ? null : chance.pick(all);
    return all.filter((name) => chance.chance(share) || name === kept);
  };
  let work = some('work');
  // Reads alone would need no pipeline.
  while (pipelinesOf({ site, kinds: work, settings: 0 }).length === 0) work = some('work');
  const kinds = { work, operation: some('operation'), fault: some('fault') };
  const mix: Mix = { site, kinds: Object.values(kinds).flat(), settings: chance.next() };
  const shares = { work: 1, operation: chance.pick([0.05, 0.15, 0.3]), fault: chance.pick([0, 0.03, 0.06, 0.12]) };
  const types = (['work', 'operation', 'fault'] as const).filter((type) => kinds[type].length > 0);
  const longGapMs = chance.pick([100, 1000, 5000]);
  const steps: Step[] = [];
  const add = (type: StepKind['type'], afterMs: number): void => {
    const kind = pickByWeight(chance, kinds[type], (name) => kindOf(name).weight);
    steps.push({ kind, afterMs, args: kindOf(kind).pick(chance, mix) });
  };
  for (const count = chance.between(STEPS.min, STEPS.max); steps.length < count; ) {
    const type = pickByWeight(chance, types, (one) => shares[one]);
    add(type, chance.pick([0, chance.below(10), chance.below(100), chance.below(longGapMs)]));
    // An operation is soon over, and a fault would rarely meet it by chance.
    if (type === 'operation' && chance.chance(2 * shares.fault)) add('fault', chance.skewed(0, 100));
  }
  return { seed, mix, steps };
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

function pickByWeight<Item>(chance: Prng, items: readonly Item[], weightOf: (item: Item) => number | undefined): Item {
  const weights = items.map((item) => weightOf(item) ?? 1);
  let left = chance.unit() * weights.reduce((sum, weight) => sum + weight, 0);
  for (const [index, item] of items.entries()) {
    left -= weights[index] ?? 0;
    if (left < 0) return item;
  }
  return chance.pick(items);
}
