/** How long `get` waits for a sent event, on a virtual clock. A topology's own `get` never waits, so these tests call the parts. */

import { backendOf, queueOf } from '../../../../plugins/runs/backend-of.ts';
import type { QueueRuntime } from '../../../../plugins/runs/queue.ts';
import type { RunBeforeEvents } from '../../../../plugins/runs/reader.ts';
import { defineWorkflow, type RunsHandle, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, get after send');

const board = defineWorkflow({
  name: 'board',
  version: 1,
  async run(_event, { waitFor, show }) {
    show('empty');
    for (;;) show((await waitFor('note')).data);
  },
});

let topology: TestTopology;
let boards: RunsHandle;
t.before.each(async () => {
  topology = await testTopology({ handlers: [board] });
  boards = runsOf(topology, board);
  await boards.start(null, { key: 'k' });
});
t.after.each(() => topology.close());

async function waitedMsOf(
  read: () => Promise<{ readonly shown?: unknown } | undefined>,
  shown: string,
): Promise<number> {
  const sinceMs = topology.clock.now();
  assert.is((await read())?.shown, shown);
  return topology.clock.now() - sinceMs;
}

function freshRun(key: string, calls: Partial<QueueRuntime> = {}) {
  const queue = queueOf(topology, { pipeline: 'board', topic: 'board' });
  const own = { peek: topology.peek.bind(topology), peekUntil: topology.peekUntil.bind(topology) };
  return backendOf({ ...queue, runtime: unchecked({ ...own, ...calls }) }).get(key);
}

async function runBeforeEvents(key: string): Promise<RunBeforeEvents> {
  return unchecked(await topology.peek('board', key, { type: 'run', namesUnhandled: true }));
}

async function sendStuck(): Promise<void> {
  topology.fail('board', { at: 'handler', with: 'hang' });
  await boards.send('k', 'note', 'stuck');
}

t('it gives up within a second if the event is stuck', async () => {
  await sendStuck();
  assert.ok((await waitedMsOf(() => freshRun('k'), 'empty')) <= 1000);
});

t('it waits for the events from before the call, and not for later ones', async () => {
  topology.fail('board', { at: 'handler' });
  await boards.send('k', 'note', 'retried');
  const { unhandled } = await runBeforeEvents('k');
  if (unhandled === undefined) throw new Error('the read has missed the event');
  const read = () => freshRun('k', { peek: async () => ({ unhandled }) });
  assert.ok((await waitedMsOf(read, 'retried')) < 900);
  await sendStuck();
  assert.is(await waitedMsOf(read, 'retried'), 0);
});

t('it does not wait in a pause, or for a start', async () => {
  topology.fail('board', { at: 'handler' });
  await boards.start(null, { key: 'new' });
  assert.is((await runBeforeEvents('new')).unhandled, undefined);
  await topology.pause('board');
  await boards.send('k', 'note', 'paused');
  assert.is(await waitedMsOf(() => freshRun('k'), 'empty'), 0);
});

t('it does not wait behind a backlog', async () => {
  await sendStuck();
  topology.fail('board', { at: 'handler', with: 'hang', times: 2400 });
  await Promise.all(Array.from({ length: 2400 }, (_, at) => boards.start(null, { key: `other ${at}` })));
  assert.is(await waitedMsOf(() => freshRun('k'), 'empty'), 0);
});

t('it returns its first read if the worker goes away during the wait', async () => {
  await sendStuck();
  const peekUntil = () => Promise.reject(new Error('the runtime closes'));
  assert.is((await freshRun('k', { peekUntil }))?.shown, 'empty');
});

t("a topology's get does not move the clock", async () => {
  await sendStuck();
  assert.is(await waitedMsOf(() => boards.get('k'), 'empty'), 0);
});

t.run();
