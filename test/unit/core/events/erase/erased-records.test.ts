/** The memory that an erase needs does not grow with a key's history. */

import { KeySelection } from '../../../../../core/events/envelope/key-selection.ts';
import { ROUND_READS_MAX, TombstoneScan } from '../../../../../core/events/erase/erased-records.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import { memoryStore } from '../../../../../core/events/store/ordered-store.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/erase/erased-records');

t('a long timeline is erased in rounds, and the notes of other processes stay', () => {
  const records = new KeyStore(memoryStore());
  for (let index = 0; index < ROUND_READS_MAX + 110; index++) {
    const name = `t/"ada"/${1_000_000 + index}`;
    records.apply({ type: 'note', partition: index < 100 ? 1 : 0, name, text: '{}', expiresMs: 1 });
  }
  const scan = new TombstoneScan(records, new KeySelection({ keys: ['ada'] }));
  const round = (): number => {
    const tombstones = scan.nextRound((partition) => partition === 0);
    for (const tombstone of tombstones) records.apply(tombstone);
    return tombstones.length;
  };
  const first = round();
  assert.equal([scan.isDone, first + round(), scan.isDone], [false, ROUND_READS_MAX + 10, true]);
});

t.run();
