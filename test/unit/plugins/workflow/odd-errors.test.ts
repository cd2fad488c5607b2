import { defineJob, runsOf } from '../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, odd errors');

const circle: Record<string, unknown> = {};
circle.self = circle;
const withFields = (fields: object): Error => Object.assign(new Error('x'), fields);
const unreadable = {
  get message(): string {
    throw new Error('no response');
  },
};

for (const [what, error, text] of [
  ['a response body as its message', withFields({ message: { status: 502 } }), /502/],
  ['a circular message', withFields({ message: circle }), /self/],
  ['no message', withFields({ message: undefined }), /undefined/],
  ['a getter that throws', unreadable, /cannot be shown/],
  ['a cause that cannot be read', withFields({ cause: unreadable }), /^x$/],
] as const) {
  t(`an error with ${what} fails a job and an event after their attempts`, async () => {
    let calls = 0;
    const run = (): never => {
      calls += 1;
      throw error;
    };
    const job = defineJob({ name: 'job', run });
    const topology = await testTopology({
      handlers: [job],
      pipelines: [{ name: 'plain', topic: 'plain', handler: { use: run } }],
    });
    try {
      const jobs = runsOf(topology, job);
      const { key } = await jobs.start(1);
      await topology.publish('plain', { type: 'a' });
      await topology.advance(300_000);
      const found = await jobs.get(key);
      assert.equal([found?.status, topology.deadLetters('plain').length, calls], ['failed', 1, 5 + 15]);
      assert.match(String(found?.error), text);
    } finally {
      await topology.close();
    }
  });
}

t.run();
