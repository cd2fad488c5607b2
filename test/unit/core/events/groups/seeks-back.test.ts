/** Which delayed events outlive a series of seeks. */

import { afterSeekBack, outlivesSeeks } from '../../../../../core/events/groups/seeks-back.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('seeks back');
const topicId = 'here';

t('an event stays if it is before the offset of every later seek, in all short series', () => {
  for (let series = 0; series < 4 ** 4; series += 1) {
    const offsets = [...series.toString(4).padStart(4, '0')].map(Number);
    let seeksBack = afterSeekBack({}, { topicId, seek: 1, offset: offsets[0] ?? 0 });
    for (const seek of [2, 3, 4])
      seeksBack = afterSeekBack({ seeksBack }, { topicId, seek, offset: offsets[seek - 1] ?? 0 });
    for (const storedAt of offsets.keys())
      for (const offset of [0, 1, 2, 3])
        assert.is(
          outlivesSeeks(seeksBack, storedAt, { topicId, offset }),
          offset < Math.min(...offsets.slice(storedAt)),
        );
  }
});

t('none stays that a seek forward has cleared, or that has its offset from another topic', () => {
  const seeksBack = afterSeekBack({ seek: 3 }, { topicId, seek: 5, offset: 9 });
  const stays = (storedAt: number, topicId: string) => outlivesSeeks(seeksBack, storedAt, { topicId, offset: 1 });
  assert.equal([stays(3, 'here'), stays(0, 'here'), stays(3, 'there')], [true, false, false]);
});

t.run();
