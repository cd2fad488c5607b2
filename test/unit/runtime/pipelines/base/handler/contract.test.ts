/** One contract for a handler, on the main thread and on the pool. */

import { propertiesOf } from '../../../../../../core/kit/properties.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { type PipelinesUnderTest, startTestPipelines, testPlugin } from '../../../../../support/pipelines.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/handler/contract');

let run: PipelinesUnderTest;
t.after.each(() => run.pipelines.close());

const linesWith = (pattern: RegExp): readonly string[] => run.lines.filter((line) => pattern.test(line));

async function handle(types: readonly string[], settings: Record<string, unknown>, data?: unknown): Promise<void> {
  const handler = { use: testPlugin('contract-handler'), retry: { attempts: 3, delayMs: 1 }, ...settings };
  run = await startTestPipelines({ pipelines: [{ name: 'p', topic: 'in', handler }] });
  await run.pipelines.publish(
    'in',
    types.map((type) => ({ type, partitionkey: 'a', data })),
  );
  await eventually(() =>
    run.pipelines.status().pipelines.some((one) => one.handled + one.deadLetters === types.length),
  );
}

for (const threads of [0, 2]) {
  const where = threads === 0 ? 'on the main thread' : 'on the pool';

  t(`${where}, each attempt and the dead letter have the event as it was published`, async () => {
    const data = { lines: [{ cents: 5 }] };
    await handle(['change'], { threads }, data);
    assert.equal(linesWith(/^change/), ['change 1 5', 'change 2 5', 'change 3 5']);
    assert.equal(
      [propertiesOf(run.pipelines.deadLetters()[0]?.event).data, data],
      [{ lines: [{ cents: 5 }] }, { lines: [{ cents: 5 }] }],
    );
  });

  t(
    `${where}, a promise, an invalid Date or a function as the state fails the event, and the state stays`,
    async () => {
      await handle(['good', 'promise', 'date', 'function', 'method'], { threads, retry: { attempts: 1 } });
      assert.equal(
        run.pipelines.deadLetters().map(({ cause }) => cause.message.split('JSON, and ')[1]),
        ['n is a promise: await it', 'at is an invalid Date', 'the state is a function', 'save is a function'],
      );
      assert.equal(await run.pipelines.keysOf('p').stateOf('a'), { n: 1 });
    },
  );

  t(`${where}, a result that is no object is ignored, with one warning`, async () => {
    await handle(['string', 'number', 'list'], { threads });
    assert.equal([linesWith(/which is ignored/).length, linesWith(/^string/)], [1, ['string 1']]);
  });

  t(`${where}, events that would be dropped fail their event at once, but a database's rows do not`, async () => {
    await handle(['bare', 'singular', 'misspelt', 'emit', 'row'], { threads });
    assert.equal(
      run.pipelines
        .deadLetters()
        .map(({ attempts, cause }) => `${attempts} ${/events (.*): return/.exec(cause.message)?.[1]}`),
      ['1 in place of a result', '1 as event', '1 as evnets', '1 as emit'],
    );
    assert.is(await run.pipelines.keysOf('p').stateOf('a'), undefined);
  });

  t(`${where}, timers of a handler without state fail the event at once, and the error names the fix`, async () => {
    await handle(['timers'], { threads, use: testPlugin('contract-stateless') });
    const [letter] = run.pipelines.deadLetters();
    assert.match(`${letter?.attempts} ${letter?.cause.message}`, /^1 .*returned timers.*declare state: true/);
  });

  t(`${where}, a timeout aborts the signal and fails only its event`, async () => {
    await handle(['hang', 'good'], { threads, timeoutMs: 2000, retry: { attempts: 1 } });
    assert.equal(
      run.pipelines.deadLetters().map(({ event }) => propertiesOf(event).type),
      ['hang'],
    );
  });

  t(`${where}, a stop waits for close() on each thread, and logs its error`, async () => {
    await handle(['break close'], { threads });
    await run.pipelines.stop();
    await run.pipelines.close();
    assert.equal(
      [linesWith(/^closed/).length, linesWith(/its close\(\) failed: the socket is gone/).length],
      [Math.max(1, threads), 1],
    );
  });
}

t.run();
