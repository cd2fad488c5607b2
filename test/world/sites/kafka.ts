/** Two processes on their own computers, with a broker and an external ensemble. They share all pipelines, or each is a pool. */

import { Prng } from '../../simulation/prng.ts';
import { POOLS } from '../app/pools.ts';
import type { SiteKind } from '../contracts.ts';
import { backendOf } from './backends.ts';

export const KAFKA_SITE: SiteKind = { weight: 1, prepare: onKafka(['one', 'two']) };
/** story.ts gives it every tenth seed. With one process in each pool, every restart leaves some pipelines without a worker. */
export const POOLS_SITE: SiteKind = { weight: 0, prepare: onKafka(POOLS) };

function onKafka(names: readonly string[]): SiteKind['prepare'] {
  return async (world) => {
    const [broker, ensemble] = await Promise.all([backendOf(world, 'broker'), backendOf(world, 'ensemble')]);
    const chance = new Prng(world.mix.settings).fork();
    // With short segments, the broker compacts the state topics within a story.
    const settings = chance.chance(0.5) ? { 'segment.ms': '5000', 'min.cleanable.dirty.ratio': '0.01' } : {};
    const options = { brokers: broker.address, partitions: chance.between(1, 3), settings };
    return {
      computers: names.map((name) => world.computer(name)),
      config: { ensemble: { connect: ensemble.address, storeDir: 'stores' }, propagator: { use: 'kafka', options } },
    };
  };
}
