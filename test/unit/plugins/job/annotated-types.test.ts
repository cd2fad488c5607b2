/** A job that has types, but no schema. The build checks the annotations. */

import { fields, text } from '../../../../core/hooks/index.ts';
import { defineJob, runsOf } from '../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, annotated types');

type Same<A, B> = [A, B] extends [B, A] ? true : false;

interface Mail {
  readonly to: string;
}

const mail = defineJob({
  name: 'mail',
  run: async ({ data }: { data: Mail }, { key }) => `${key} to ${data.to}`,
  onFailure: (_, { data }) => data.to,
});

const schema = fields({ to: text() });
const plain = defineJob({ name: 'plain', input: schema, run: ({ data }) => data.to });
const checked = defineJob({
  name: 'checked',
  input: schema,
  run: ({ data }: { data: { to: unknown } }) => String(data.to),
});

// An annotation does not overrule a schema.
true satisfies Same<typeof checked, typeof plain>;

t("the annotation of run's event types start, and checks nothing at run time", async () => {
  const topology = await testTopology({ handlers: [mail] });
  const mails = runsOf(topology, mail);
  await mails.start({ to: 'ada' }, { key: 'a' });
  true satisfies Same<Parameters<typeof mails.start>[0], Mail>;
  await mails.start(JSON.parse('{ "to": 7 }'), { key: 'b' });
  const results: string[] = [await mails.result('a'), await mails.result('b')];
  await topology.close();
  assert.equal(results, ['a to ada', 'b to 7']);
});

t.run();
