/** The memory that an erase needs does not grow with a key's history. */

import { KeySelection } from '../../../../../core/events/envelope/key-selection.ts';
import { ROUND_NOTES_MAX, tombstonesIn } from '../../../../../core/events/erase/erased-records.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import { memoryStore } from '../../../../../core/events/store/ordered-store.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/erase/erased-records');

t('a long timeline is erased in rounds, and the notes of other processes take no room in a round', () => {
  const records = new KeyStore(memoryStore());
  for (let index = 0; index < ROUND_NOTES_MAX + 110; index++) {
    const name = `t/"ada"/${1_000_000 + index}`;
    records.apply({ type: 'note', partition: index < 100 ? 1 : 0, name, text: '{}', expiresMs: 1 });
  }
  const round = (): number => {
    const tombstones = tombstonesIn(records, new KeySelection({ keys: ['ada'] }), (partition) => partition === 0);
    for (const tombstone of tombstones) records.apply(tombstone);
    return tombstones.length;
  };
  assert.equal([round(), round(), round()], [ROUND_NOTES_MAX, 10, 0]);
});

t.run();
