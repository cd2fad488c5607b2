import { defineHandler, RetryLaterError } from '../../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow } from '../../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/shared/retry-log');

const HOUR = 3_600_000;
const common = { name: 'p', retry: { attempts: 2 } };
type Work = () => Promise<undefined>;

const KINDS = {
  event: (handle: Work) => defineHandler({ ...common, create: () => ({ handle }) }),
  task: (runTask: Work) =>
    defineHandler({
      ...common,
      tasks: true,
      create: () => ({ handle: () => ({ tasks: { work: {} } }), runTask, onTask() {} }),
    }),
  job: (run: Work) => defineJob({ ...common, timeoutMs: 1000, run }),
  "job's onFailure": (onFailure: Work) =>
    defineJob({ ...common, timeoutMs: 1000, run: () => Promise.reject(new Error('no')), onFailure }),
  'step that holds its run': (work: Work) =>
    defineWorkflow({ ...common, version: 1, run: (_, { step }) => step('work', work) }),
  'step that fails its run': (work: Work) =>
    defineWorkflow({ ...common, run: (_, { step }) => step('work', work, { onExhausted: 'throw' }) }),
  'step that is caught': (work: Work) =>
    defineWorkflow({
      ...common,
      version: 1,
      run: (_, { step }) => step('work', work, { onExhausted: 'throw' }).catch(() => null),
    }),
};

for (const [kind, define] of Object.entries(KINDS)) {
  const start = async (work: Work) => {
    const topology = await testTopology({ handlers: [define(work)], realWaitMs: 0 });
    await topology.publish('p', { type: 'start', partitionkey: 'k' });
    return topology;
  };

  t(`${kind}: a timeout that is retried leaves one line, and so does the last one`, async () => {
    const topology = await start(() => new Promise(() => {}));
    await topology.advance(HOUR / 10);
    await topology.close();
    const lines = topology.lines.filter((line) => line.includes('took longer'));
    assert.equal(
      lines.map((line) => line.includes('is retried')),
      [true, false],
      lines.join('\n'),
    );
  });

  t(`${kind}: a delay of two hours is kept, or the log says that it is cut`, async () => {
    let calls = 0;
    const topology = await start(async () => {
      if (++calls === 1) throw new RetryLaterError('no quota', 2 * HOUR);
    });
    await topology.advance(1.9 * HOUR);
    const isLogged = topology.lines.some((line) =>
      line.includes('7200000 ms, which is cut to the limit of 3600000 ms'),
    );
    assert.equal([calls, isLogged], kind === 'event' ? [2, true] : [1, false]);
    await topology.advance(0.2 * HOUR);
    await topology.close();
    assert.is(calls, 2);
  });
}

t.run();
