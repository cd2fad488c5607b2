/** What a deploy or a kill does to the events that are running. */

import type { Clock, Handler } from '../../../../../../core/hooks/steps.ts';
import { PathRig } from '../../../../../support/path-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/handler/stops and kills');
t.after.each(() => PathRig.closeAll());

for (const method of ['handle', 'handleBatch', 'onTimer'] as const) {
  t(`what ${method} returns after a stop has aborted it is discarded, and it runs again`, async () => {
    const ends: string[] = [];
    const handler = (clock: Clock): Handler => {
      const stream = async (signal: AbortSignal | undefined): Promise<void> => {
        if (ends.length === 0 && signal) await clock.wait(2 ** 30, signal).catch(() => {});
        ends.push(signal?.aborted ? 'cut off' : 'whole');
      };
      const handlers: Record<typeof method, Handler> = {
        handle: { handle: (_, { signal }) => stream(signal) },
        handleBatch: { handleBatch: (_, [first]) => stream(first?.signal) },
        onTimer: { handle: () => ({ timers: { t: { afterMs: 0 } } }), onTimer: (_, { signal }) => stream(signal) },
      };
      return handlers[method];
    };
    const settings = { stopTimeoutMs: 0, timeoutMs: 2 ** 29, retry: { attempts: 1 } };
    const rig = await PathRig.start({ handler, hasState: method === 'onTimer', settings });
    await rig.publish(['ask:ada']);
    await rig.during(rig.pipelines.stop());
    await rig.restart();
    await rig.clock.advance(1000);
    assert.equal(ends, ['cut off', 'whole']);
  });
}

t('after a deploy, it takes two kills before events run one at a time', async () => {
  const handler = (clock: Clock): Handler => ({ handle: (_, { signal }) => clock.wait(2 ** 30, signal) });
  const rig = await PathRig.start({ handler, settings: { concurrency: 5, stopTimeoutMs: 0, timeoutMs: 2 ** 29 } });
  await rig.publish(['1:a', '2:b', '3:c']);
  await rig.during(rig.pipelines.stop());
  const running: number[] = [];
  for (const _ of ['deploy', 'kill', 'kill']) {
    await rig.restart(10);
    running.push(rig.status.running);
  }
  assert.equal(running, [3, 3, 1]);
});

t.run();
