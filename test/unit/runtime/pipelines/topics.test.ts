/** Publishing what handlers emit to topics without transactions. */

import { systemClock } from '../../../../runtime/events/shared/seams.ts';
import { sharedAbort } from '../../../../runtime/kit/shared-abort.ts';
import { Topic } from '../../../../runtime/pipelines/base/topics/topic.ts';
import { Topics } from '../../../../runtime/pipelines/base/topics/topics.ts';
import { bytesLeftBy } from '../../../support/garbage.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/pipelines/topics');

t('an emitted event leaves nothing behind in the signal of its pipeline', async () => {
  const topics = new Topics({ run: 'r', clock: systemClock });
  const topic = new Topic('out', {
    guarantee: 'at-most-once',
    batchMax: 1,
    publish: async () => undefined,
    subscribe() {
      throw new Error('nobody reads');
    },
    close: async () => undefined,
  });
  const emitted = [{ topic, event: topics.complete({ type: 't' }, '/t') }];
  const { signal } = sharedAbort();
  const bytes = await bytesLeftBy(() => topics.publishLater(emitted, signal));
  assert.is(topic.published, 30_000);
  assert.ok(bytes < 16, `${bytes} bytes for each event`);
  assert.not(signal.aborted);
});

t.run();
