import { KeyTable } from '../../../../../core/events/state/key-table.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/state/key-table');

const ADA = { partition: 0, key: 'ada' };
const [ON, OFF] = ['[null,"on"]', '[null,"off"]'];

t('a state that returns to an earlier value stays the latest while the values before it are committed', () => {
  const table = new KeyTable();
  for (const text of [ON, OFF, ON]) table.stage(ADA, text);
  table.commit(ADA, ON);
  table.commit(ADA, OFF);
  assert.equal([table.latest(ADA), table.committed('ada')], [ON, OFF]);
});

t('in any order of results, commits and refusals, the next event sees the last result that can still commit', () => {
  const prng = new Prng(1);
  const table = new KeyTable();
  const pending: (string | null)[] = [];
  let committed: string | null = null;
  for (let step = 0; step < 5000; step += 1) {
    const luck = prng.below(20);
    if (luck < 9) {
      const text = [ON, OFF, null][prng.below(3)] ?? null;
      pending.push(text);
      table.stage(ADA, text);
    } else if (luck === 9) {
      pending.length = 0;
      table.discard(ADA);
    } else if (pending.length > 0) {
      committed = pending.shift() ?? null;
      table.commit(ADA, committed);
    }
    assert.is(table.latest(ADA), [committed, ...pending].at(-1), `step ${step}`);
    assert.is(table.keys, committed === null ? 0 : 1);
  }
});

t.run();
