/** A workflow's `events` at run time. `programs/types` has what the compiler says. */

import type { StandardSchema } from '../../../../core/hooks/index.ts';
import { defineWorkflow, type EventSchemas, type RunsHandle, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, typed events');

function schemaOf<Data>(type: string, transform = (data: Data) => data): StandardSchema<Data> {
  const validate = (data: unknown) =>
    typeof data === type ? { value: transform(data as Data) } : { issues: [{ message: `expected ${type}` }] };
  return { '~standard': { version: 1, vendor: 'test', validate } };
}

const text = schemaOf<string>('string');
const events = { paid: schemaOf<number>('number', (euros) => 100 * euros), closed: schemaOf<undefined>('undefined') };
const loan = defineWorkflow({
  name: 'loan',
  version: 1,
  events,
  async run({ data }: { data: 'usual' | 'own schema' | 'typo' }, { waitFor }) {
    if (data === 'own schema') return (await waitFor('paid', { schema: text })).data;
    if (data === 'typo') return (await waitFor(unchecked<'paid'>('payed'))).data;
    const paid = await waitFor('paid');
    await waitFor('closed');
    return paid.data;
  },
});

let topology: TestTopology;
t.before.each(async () => {
  topology = await testTopology({ handlers: [loan] });
});
t.after.each(() => topology.close());

const publish = (type: string, data: unknown) => topology.publish('loan', { type, partitionkey: 'ada', data });

t('waitFor gets the output of the schema, which transforms the data once', async () => {
  const loans = runsOf(topology, loan);
  await loans.start('usual', { key: 'ada' });
  await loans.send('ada', 'paid', 5);
  await loans.send('ada', 'closed');
  assert.is(await loans.result('ada'), 500);
});

t('send rejects an unknown type and invalid data, and stores nothing', async () => {
  const loans: RunsHandle = runsOf(topology, loan);
  for (const type of ['payed', 'constructor', 'start'])
    await assert.rejects(loans.send('ada', type, 5), /needs a type from the workflow's events \(paid, closed\)/);
  for (const data of ['five', undefined])
    await assert.rejects(loans.send('ada', 'paid', data), /data: .*expected number/);
  assert.equal(topology.events('loan'), []);
});

t('with start, send checks its event in the same way', async () => {
  const loans: RunsHandle = runsOf(topology, loan);
  const options = { start: { data: 'usual' } };
  await assert.rejects(loans.send('ada', 'payed', 5, options), /needs a type from the workflow's events/);
  await assert.rejects(loans.send('ada', 'paid', 'five', options), /expected number/);
  await loans.send('ada', 'paid', 5, options);
  await loans.send('ada', 'closed', undefined, options);
  assert.is(await loans.result('ada'), 500);
});

t('an invalid published event is a dead letter, also if it is early', async () => {
  const loans = runsOf(topology, loan);
  await publish('paid', 'early');
  await loans.start('usual', { key: 'ada' });
  await publish('paid', 'late');
  await publish('paid', 2);
  await loans.send('ada', 'closed');
  assert.is(await loans.result('ada'), 200);
  assert.is(topology.deadLetters('loan').length, 2);
});

t("a wait's own schema replaces the one in events", async () => {
  await runsOf(topology, loan).start('own schema', { key: 'ada' });
  await publish('paid', 'five');
  assert.is(await runsOf(topology, loan).result('ada'), 'five');
});

t('a wait for an unknown type warns, and takes a published event', async () => {
  await runsOf(topology, loan).start('typo', { key: 'ada' });
  assert.match(JSON.stringify(topology.lines), /payed.* is not in the workflow's events/);
  await publish('payed', 5);
  assert.is(await runsOf(topology, loan).result('ada'), 5);
});

t('a workflow whose events are not schemas by type is refused', () => {
  const define = (given: unknown) => () =>
    defineWorkflow({ name: 'stray', events: unchecked<EventSchemas>(given), run: async () => {} });
  for (const given of [null, ['paid'], text, {}, new Map()]) assert.throws(define(given), /needs an object for events/);
  assert.throws(define({ paid: String }), /needs a Standard Schema for events.paid/);
});

t.run();
