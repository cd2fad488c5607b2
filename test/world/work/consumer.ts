/** The app's consumer of the ledger's topic. */

import { withoutLastingMishap } from '../app/outside.ts';
import type { Posting } from '../auditor/history.ts';
import type { Recorder } from './recorder.ts';

/** Consumes until `until` resolves. After an error it subscribes again, as `retry({ delay: 1000 })` does. */
export async function consume(
  recorder: Recorder,
  via: number,
  concurrency: number,
  until: Promise<void>,
): Promise<void> {
  const pipeline = 'ledger';
  await recorder.call(via, { name: 'consume', pipeline, key: '', given: {} }, async ({ app }, host) => {
    const perform = recorder.performIn(host);
    const saving$ = app.consume(pipeline, { group: 'books', concurrency }, ({ data, partitionkey }, { signal }) => {
      const work = withoutLastingMishap(data as Posting);
      const caller = { pipeline, key: String(partitionkey), part: 'consume', signal };
      return perform({ ...work, waitMs: Math.min(work.waitMs, 3000) }, caller);
    });
    let end = (): void => {};
    const error = (): void => {
      end = host.thread.later(1000, subscribe);
    };
    const subscribe = (): void => {
      const subscription = saving$.subscribe({ error });
      if (!subscription.closed) end = () => subscription.unsubscribe();
    };
    subscribe();
    await until;
    end();
  });
}
