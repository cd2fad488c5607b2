/** `status` works at every moment of a pipeline's start, and the page's charts outlast a sample that fails. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { defineJob } from 'threadkeeper/workflow';
import { messageOf } from '../../core/kit/errors.ts';
import { FlowSampler } from '../../runtime/app/services/health/flow-sampler.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/status while starting');

t('status never throws while pipelines start, also for a reprocess', async () => {
  const directory = makeTemporaryDirectory('status-while-starting');
  const handlers = [
    definePipeline('counts', (from) =>
      from('in')
        .scan((count) => count + 1, 0)
        .keep(),
    ),
    definePipeline('merging', (from) =>
      from('in')
        .mapAsync(async () => 1)
        .lookup(from('rows'))
        .to('out'),
    ),
    defineHandler({ name: 'keys', state: true, create: () => ({ handle: () => ({ state: 1 }) }) }),
    defineJob({ name: 'jobs', run: () => 1 }),
  ];
  const pipelines = [{ name: 'keys', topic: 'in', handler: { limits: { perTenant: { concurrent: 1 } } } }];
  const ensemble = { dataDir: directory.path, replicas: 1, forceSync: false };
  const app = defineApp({ handlers, log() {}, config: { ensemble, pipelines } });
  const failures = new Set<string>();
  let isDone = false;
  const asking = (async () => {
    for (; !isDone; await nextTurn()) await app.status().catch((error: unknown) => failures.add(messageOf(error)));
  })();
  try {
    await app.publish('in', [{ type: 'seen', partitionkey: 'ada', data: 1 }]);
    for (const name of ['counts', 'merging', 'keys']) await app.reprocess(name);
  } finally {
    isDone = true;
    await asking;
    await app.stop();
    directory.remove();
  }
  assert.equal([...failures], []);
});

t('the charts get the next sample after one has failed', async () => {
  const lines: string[] = [];
  const sampler = new FlowSampler((_, line) => void lines.push(line));
  let samples = 0;
  const status = () => {
    if (++samples === 1) throw new Error('a bug');
    return { pipelines: [] };
  };
  sampler.start(unchecked({ pipelines: { config: { pipelines: [] }, status } }));
  await eventually(() => samples > 1).finally(() => sampler.close());
  assert.equal(lines, ['page: the charts lack a sample: a bug']);
});

t.run();
