/** Creates a topic with as many of our timings as the cluster allows. The propagator and `events move` both use it. */

import { kafkaCode } from './kafka-code.ts';
import type { Configs } from './own-topics.ts';

const CONFIG_REFUSALS: ReadonlySet<string | null> = new Set(['POLICY_VIOLATION', 'INVALID_CONFIG']);

interface WantedConfigs {
  /** These decide what the topic keeps, or are the user's, so we never leave one out. They win over `timings`. */
  readonly settings: Configs;
  /** We can do without these, such as those that decide how soon Kafka frees space. */
  readonly timings: Configs;
}

/**
 * A refusal does not say which config it means, so we try all timings, then each alone, then none.
 * @returns the names of the timings that the cluster has refused
 * @throws the client's error
 */
export async function createWithTimings(
  { settings, timings }: WantedConfigs,
  create: (configs: Configs) => Promise<unknown>,
): Promise<readonly string[]> {
  const wished = Object.entries(timings).filter(([name]) => !Object.hasOwn(settings, name));
  const alone = wished.map((timing) => [timing]);
  for (const tried of wished.length > 1 ? [wished, ...alone] : alone) {
    try {
      await create({ ...Object.fromEntries(tried), ...settings });
      return wished.filter((timing) => !tried.includes(timing)).map(([name]) => name);
    } catch (error) {
      if (!CONFIG_REFUSALS.has(kafkaCode(error))) throw error;
    }
  }
  await create(settings);
  return wished.map(([name]) => name);
}
