/** What the outbox makes of a table's rows. interop/outbox-postgresql has it on a real database. */

import type { StepContext } from '../../../../core/hooks/index.ts';
import type { Row } from '../../../../plugins/generators/outbox/columns.ts';
import { OutboxTable } from '../../../../plugins/generators/outbox/rows.ts';
import type { SqlDatabase } from '../../../../plugins/handlers/sql/connection.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/generators/outbox');
const ROW = { id: '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d', type: 'placed', partitionkey: 'ada', data: '1' };
const AT = new Date(0);

function read(row: Row) {
  const table = new OutboxTable({ table: 'outbox', sentColumn: null, orderColumn: null }, unchecked<StepContext>({}));
  return table.next(unchecked<SqlDatabase>({ query: async () => [row] }), []);
}

t('with random ids, the message names the column with the time of creation as the orderColumn', async () => {
  await assert.rejects(read({ ...ROW, updated_at: AT, time: AT, created_at: AT }), /orderColumn to "created_at", or/);
  await assert.rejects(read({ ...ROW, occurred_on: AT }), /orderColumn to "occurred_on", or/);
  await assert.rejects(read({ ...ROW, createdAt: AT }), /to "createdAt" \(in PostgreSQL, "\\"createdAt\\""\), or/);
  await assert.rejects(read({ ...ROW, created_by: 'ada', created_at: null }), /to a column that rises with each row/);
});

t('a driver may return a time as an Instant or a ZonedDateTime', async () => {
  const instant = Temporal.Instant.from('2024-05-01T10:00Z');
  const { events } = await read({
    ...ROW,
    id: 1,
    time: instant,
    notbefore: instant.toZonedDateTimeISO('Europe/Berlin'),
  });
  const { time, notbefore } = unchecked<Row>(events[0]);
  assert.equal([time, notbefore], ['2024-05-01T10:00:00Z', '2024-05-01T12:00:00+02:00']);
});

t.run();
