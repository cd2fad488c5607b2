import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/result-after-repeat');
const echo = defineJob({ name: 'echo', run: ({ data }) => data });
const app = defineApp({ handlers: [echo], config: { ensemble: { inMemory: true } }, log() {} });

t.after(() => app.close());

t("an unhandled repeat of an older start does not bring back that job's result", async () => {
  const jobs = runsOf(app, echo);
  for (const id of ['old', 'new']) {
    await jobs.start(id, { key: 'ada', id });
    assert.is(await jobs.result('ada'), id);
  }
  await app.pause('echo');
  await jobs.start('old', { key: 'ada', id: 'old' });
  const result = jobs.result('ada');
  // Reads are served in order, so `result` has seen the repeat by then.
  await jobs.get('ada');
  await app.resume('echo');
  assert.is(await result, 'new');
});

t.run();
