import { RowTimes } from '../../../../../core/events/time/row-times.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/time/row-times');

t('no row that is left is earlier than its answer, which is at most one block too early', () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const random = new Prng(seed);
    const times = new RowTimes(0);
    const all: number[] = [];
    for (let offset = 0, round = 0; round < 20; round += 1) {
      const rows = Array.from({ length: random.below(700) }, (_, at) => ({
        offset: all.length + at,
        timeMs: random.below(2000) === 0 ? random.below(1000) : all.length + at + random.below(50),
      }));
      all.push(...rows.map(({ timeMs }) => timeMs));
      times.add(rows, all.length);
      offset = Math.min(all.length, offset + random.below(700));
      const earliestMs = times.earliestMsFrom(offset);
      assert.ok(earliestMs <= Math.min(...all.slice(offset)), `seed ${seed}`);
      assert.ok(earliestMs >= Math.min(...all.slice(Math.max(0, offset - 256))), `seed ${seed}`);
    }
  }
});

t.run();
