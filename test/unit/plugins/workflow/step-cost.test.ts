/** What one step costs: how often its result passes through JSON, and how often a waiting caller has the run read. */

import { copyOfParsed, plainSizeOf } from '../../../../plugins/runs/plain-json.ts';
import { defineWorkflow, type ProvidedContext, type RunsHandle, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { UnhandledEvents } from '../../../../runtime/pipelines/keys/unhandled/unhandled-events.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, step cost');
const STEPS = 30;
const { parse, stringify } = JSON;
const { read } = UnhandledEvents.prototype;
const PLAIN = [
  ...[null, true, -1.5e30, '', [], {}, [[], {}, [1, 2]], { a: undefined, 'é"': { b: [false] } }],
  ...['"\\\n\t\u0001\u007f', 'ü€😀', '\ud83d, \ude00', parse('{"__proto__":{"a":1}}')],
];

let topology: TestTopology | undefined;
t.after.each(async () => {
  Object.assign(JSON, { parse, stringify });
  UnhandledEvents.prototype.read = read;
  await topology?.close();
  topology = undefined;
});

async function start(run: (context: ProvidedContext) => Promise<unknown>): Promise<RunsHandle> {
  const flow = defineWorkflow({ name: 'flow', version: 1, restart: true, run: (_, context) => run(context) });
  topology = await testTopology({ propagator: 'log', handlers: [flow] });
  const runs = runsOf(topology, flow);
  await runs.start(null, { key: 'k' });
  return runs;
}

t("a step's result passes through JSON three times, besides the copy that run gets", async () => {
  let count = 0;
  const counted = (text: string): string => {
    if (String(text).includes('the result')) count += 1;
    return text;
  };
  Object.assign(JSON, {
    parse: (...[text, reviver]: Parameters<typeof parse>) => parse(counted(text), reviver),
    stringify: (...args: Parameters<typeof stringify>) => counted(stringify(...args)),
  });
  const runs = await start(async ({ step }) => {
    for (let n = 0; n < STEPS; n += 1) await step('work', () => ({ rows: ['the result\n'] }));
  });
  await runs.result('k');
  assert.ok(count >= STEPS && count <= 3 * STEPS, `${count / STEPS} times for each step`);
});

t('neither a step nor run can change a stored result', async () => {
  const own = { rows: [{ n: 1 }] };
  const runs = await start(async ({ step }) => {
    const { rows } = await step('first', () => own);
    for (const row of rows) row.n += 1;
    await step('second', () => own.rows.push({ n: 9 }));
    return rows;
  });
  assert.equal(await runs.result('k'), [{ n: 2 }]);
  assert.equal((await runs.get('k'))?.steps[0]?.result, { rows: [{ n: 1 }] });
});

t('a caller that awaits the result has the run read a few times, however many steps it has', async () => {
  let reads = 0;
  Object.assign(UnhandledEvents.prototype, {
    read(...args: Parameters<typeof read>) {
      reads += 1;
      return read.apply(this, args);
    },
  });
  const runs = await start(async ({ step, sleep }) => {
    await sleep('until the caller waits', 1000);
    for (let n = 0; n < STEPS; n += 1) await step('work', () => n);
    return 'end';
  });
  assert.is(await runs.result('k'), 'end');
  assert.ok(reads > 0 && reads <= 6, `${reads} reads`);
});

t('a waiting caller hears at once of a run that ends and is replaced in one commit', async () => {
  const runs = await start(async ({ step, waitFor }) => {
    await step('work', () => {}, { undo: (_, { signal }) => topology?.clock.wait(5000, signal) });
    await waitFor('never');
  });
  await runs.cancel('k');
  const sinceMs = Number(topology?.clock.now());
  const rejection = assert.rejects(runs.result('k'), /is cancelled/);
  await runs.start('next', { key: 'k' });
  await rejection;
  assert.ok(Number(topology?.clock.now()) - sinceMs < 60_000);
  assert.is((await runs.get('k'))?.event?.data, 'next');
});

t('plain data is measured and copied as JSON would do it', () => {
  for (const value of PLAIN) {
    const text = stringify(value);
    assert.is(plainSizeOf(value), Buffer.byteLength(text), text);
    assert.is(stringify(copyOfParsed(parse(text))), text);
  }
});

t('a value that JSON would change is not plain', () => {
  const circle: unknown[] = [];
  circle.push(circle, circle);
  for (const value of [undefined, Infinity, 1n, () => {}, new Date(), new Map(), { toJSON: () => 1 }, circle])
    assert.ok(Number.isNaN(plainSizeOf({ list: [value] })), String(value));
});

t.run();
