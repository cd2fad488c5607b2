/** Two processes on their own computers, which share their pipelines through a broker and an external ensemble. */

import { Prng } from '../../simulation/prng.ts';
import type { SiteKind } from '../contracts.ts';
import { backendOf } from './backends.ts';

export const KAFKA_SITE: SiteKind = {
  weight: 1,
  async prepare(world) {
    const [broker, ensemble] = await Promise.all([backendOf(world, 'broker'), backendOf(world, 'ensemble')]);
    const chance = new Prng(world.mix.settings).fork();
    // With short segments, the broker compacts the state topics within a story.
    const settings = chance.chance(0.5) ? { 'segment.ms': '5000', 'min.cleanable.dirty.ratio': '0.01' } : {};
    const options = { brokers: broker.address, partitions: chance.between(1, 3), settings };
    return {
      computers: [world.computer('one'), world.computer('two')],
      config: { ensemble: { connect: ensemble.address, storeDir: 'stores' }, propagator: { use: 'kafka', options } },
    };
  },
};
