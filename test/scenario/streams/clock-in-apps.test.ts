/** The defaults of event time hold in a real app, through a restart. interop/clock-on-kafka plays the same story. */

import { suite } from '../../support/suite.ts';
import { playClockStory } from './clock-story.ts';

const t = suite('scenario/streams: the clock in apps', { timeoutMs: 240_000 });

t('with threads and with ownThread, a fast sender makes none late, letters stay, and a quiet topic fires', async () => {
  await Promise.all([playClockStory({ threads: 1 }), playClockStory({ hasOwnThread: true })]);
});

t.run();
