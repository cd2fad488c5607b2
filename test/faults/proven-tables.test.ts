/** A value is whole only with proof, after any change of its chain and any gap in its inputs. See `tables/rewiring.ts`. `SEEDS=300` plays more. */

import { messageOf } from '../../core/kit/errors.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { drawRewiring, playRewiring, REWIRING_EXCUSES } from './tables/rewiring.ts';
import { KitStage } from './tables/stages.ts';
import { tell } from './tables/story.ts';

const t = suite('proven tables');

t(
  'each value equals its query or is partial, and is partial only if events are gone or its backfill waits',
  async () => {
    const seeds = seedsToPlay(25);
    const [excused, failures]: [string[], string[]] = [[], []];
    let rightValues = 0;
    for (const seed of seeds) {
      const story = drawRewiring(seed);
      try {
        const { excuses, rightValues: right } = await playRewiring(story, new KitStage(story));
        excused.push(...(excuses.size === 0 ? ['none'] : excuses));
        rightValues += right;
      } catch (error) {
        failures.push(`SEED=${seed}: ${messageOf(error)}${seeds.length === 1 ? `\n${tell(story)}` : ''}`);
      }
    }
    const counts = ['none', ...REWIRING_EXCUSES].map(
      (kind) => `${kind}: ${excused.filter((one) => one === kind).length}`,
    );
    console.log(`${seeds.length} seeds, ${rightValues} right values. Seeds by excuse: ${counts.join(', ')}`);
    if (failures.length > 0) assert.unreachable(`${failures.length} seeds fail\n${failures.join('\n')}`);
  },
);

t.run();
