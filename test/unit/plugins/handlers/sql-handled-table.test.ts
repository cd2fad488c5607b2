import { HandledTable } from '../../../../plugins/handlers/sql/handled-table.ts';
import { makeBench } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';
import { TableDatabase } from '../../../support/table-database.ts';

const t = suite('plugins/handlers/sql/handled-table');
const RESTORED = 10_000_000_000;

t('after a restore, an unchanged result is a repeat only within its round', async () => {
  const database = new TableDatabase({});
  const table = new HandledTable('handled', makeBench().context);
  await table.ensure(database);
  const isFresh = async (offset: number, more = {}): Promise<boolean> => {
    const event = { specversion: '1.0', id: 'last', source: '/s', type: 't', ...more } as const;
    const delivery = { topic: 'bench', partition: 0, offset, timeMs: 1, key: null, event };
    const { fresh, notes } = await table.unhandled(database, [delivery]);
    await database.transaction(notes);
    return fresh.length === 1;
  };
  assert.is(await isFresh(0), true);
  assert.is(await isFresh(RESTORED), false);
  assert.is(await isFresh(RESTORED + 1, { reprocessround: 'a' }), true);
  assert.is(await isFresh(2 * RESTORED, { reprocessround: 'a' }), false);
});

t.run();
