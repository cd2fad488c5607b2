/** The type of a stored result. The build checks the annotations. */

import { defineWorkflow, runsOf } from '../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, stored types');
type Json = string | number | boolean | null | Json[] | { [name: string]: Json | undefined };
type Frozen = string | readonly Frozen[];
interface Columns extends Array<string | Columns> {}
interface Row<Time> {
  json: Json;
  frozen: Frozen;
  columns: Columns;
  times: Time[];
  pair: [Time, number];
}

const rowOf = <Time>(at: Time): Row<Time> => ({
  json: [{ a: [1] }],
  frozen: [['b']],
  columns: [['c']],
  times: [at],
  pair: [at, 1],
});

t('recursive JSON keeps its type, and a Date beside it becomes a string', async () => {
  const flow = defineWorkflow({
    name: 'flow',
    version: 1,
    run: (_, { step }) => step('load', () => rowOf(new Date(0))),
  });
  const topology = await testTopology({ handlers: [flow] });
  await runsOf(topology, flow).start(null, { key: 'k' });
  const row: Row<string> = await runsOf(topology, flow).result('k');
  await topology.close();
  assert.equal(row, rowOf(new Date(0).toJSON()));
});

t.run();
