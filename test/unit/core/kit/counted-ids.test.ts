import { CountedIds } from '../../../../core/kit/counted-ids.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('core/kit/counted-ids');

t('ids count from 1, and no carry reaches the prefix', () => {
  for (const prefix of ['', 'run-e', 'a99', '🙂']) {
    const ids = new CountedIds(prefix);
    for (let count = 1; count <= 10_001; count++) assert.is(ids.next(), `${prefix}${count}`);
  }
});

t.run();
