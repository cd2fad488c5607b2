/** What a definition that merges does while an erase runs. A key that `keyBy` gives passes no gate (E717). */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../../core/hooks/index.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { Corrections } from '../../../runtime/streams/inputs/corrections.ts';
import { eventually } from '../../support/eventually.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { unchecked } from '../../support/unchecked.ts';
import { add, at, numbers, timeAt } from './support.ts';

const t = suite('scenario/streams/erase-race');
const ORDERS = 40;

function latch() {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { opened, open };
}

t('a group that gets an erased key during the erase keeps the values of its other keys', async () => {
  const folder = makeTemporaryDirectory('erase-race');
  const [calls, slowCall] = [latch(), latch()];
  let begun = 0;
  const counted = definePipeline('counted', (from) => {
    const orders = from(numbers, { outOfOrderMs: 3_600_000 })
      .mapAsync(
        async (value, { key, signal }) => {
          begun += 1;
          // So the calls end once the erase has reached this pipeline.
          if (key === 'gone') signal.addEventListener('abort', calls.open);
          await calls.opened;
          return value;
        },
        { concurrency: ORDERS + 1 },
      )
      .keyBy((value) => (value % 2 === 0 ? 'gone' : 'stays'));
    orders
      .keyBy(() => 'all')
      .scan((count) => count + 1, 0)
      .keep({ name: 'arrived' });
    orders.process<number, number>({ handle: (_, { state = 0 }) => ({ state: state + 1, emit: [state + 1] }) }).keep();
  });
  // Behind an operator, its call holds the erase up.
  const slow = defineHandler({
    name: 'slow',
    create: () => ({
      async handle() {
        begun += 1;
        await slowCall.opened;
      },
    }),
  });
  const pipelines = [counted, { name: 'slow', topic: 'slow', operators: ['dedupe'], handler: slow }];
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines };
  const open = (): Promise<Runtime> => start({ config: unchecked(config), cwd: folder.path, env: {}, log() {} });
  const { onErase } = Corrections.prototype;
  let app = await open();
  try {
    await app.publish('slow', at(0, 'other', 0));
    await app.publish('numbers', at(0, 'gone', 0));
    await eventually(() => begun === 2);
    // Only later events make the key (E972). So the orders come just after the erase has noted where the topic ends.
    Corrections.prototype.onErase = async function (...given) {
      await onErase.apply(this, given);
      await app.publish(
        'numbers',
        Array.from({ length: ORDERS }, (_, order) => at(order, `order-${order}`, order)),
      );
      await eventually(() => begun === ORDERS + 2);
    };
    const erased = app.erase('gone', { topics: [] });
    await eventually(async () => (await app.stateOf('counted/arrived', 'all')) === ORDERS);
    slowCall.open();
    await erased;
    await app.stop();
    // The next start has only the change log.
    rmSync(join(folder.path, 'data', 'stores'), { recursive: true });
    app = await open();
    await app.advanceTime('counted', timeAt(10_000));
    assert.is(await app.stateOf('counted', 'stays'), ORDERS / 2);
  } finally {
    Corrections.prototype.onErase = onErase;
    slowCall.open();
    await app.close();
    folder.remove();
  }
});

t('while its files are rewritten, a merge passes other keys on, and skips the erased events', async () => {
  const totals = definePipeline('totals', (from) =>
    from(numbers)
      .keyBy((_, { key }) => key)
      .scan(add, 0)
      .keep(),
  );
  const config = {
    ensemble: { replicas: 1, clientPort: 0, inMemory: true },
    propagator: { use: 'log', options: { partitions: 1 } },
    pipelines: [totals],
  };
  const app = await start({ config: unchecked(config), env: {}, log() {} });
  try {
    await app.pause('totals');
    await app.publish('numbers', [at(0, 'gone', 100), at(1, 'stays', 1)]);
    const partition = (await (await app.eventLog()).openTopic('numbers')).partition(0);
    const rewrite = partition.erase.bind(partition);
    partition.erase = async (request) => {
      await app.resume('totals');
      await app.publish('numbers', [at(2, 'gone', 5), at(3, 'stays', 2)]);
      await eventually(async () => (await app.stateOf('totals', 'stays')) === 3);
      return await rewrite(request);
    };
    await app.erase('gone', { topics: [] });
    await app.catchUp('totals');
    assert.equal([await app.stateOf('totals', 'gone'), await app.stateOf('totals', 'stays')], [5, 3]);
  } finally {
    await app.close();
  }
});

t.run();
