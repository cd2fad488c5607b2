/** Events and tasks of several pipelines in one process that keeps ending (E87, E148). */

import { defineHandler } from '../../../../../../core/hooks/define.ts';
import { propertiesOf } from '../../../../../../core/kit/properties.ts';
import { PathRig } from '../../../../../support/path-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipeline/crash guard');
const KINDS = ['event', 'task'] as const;
const LONG_MS = 900_000;

type Kind = (typeof KINDS)[number];

/** Two pipelines, `p` and `q`. A call takes as many milliseconds as its key says, and then a killer ends the process. */
async function twoPipelines(kinds: Record<'p' | 'q', Kind>, attempts = 1) {
  const done: string[] = [];
  const call = async (key: string, signal: AbortSignal): Promise<undefined> => {
    const life = rig.pipelines;
    await rig.clock.wait(Number(key.split(' ')[1]), signal);
    if (rig.isDead || life !== rig.pipelines) await new Promise(() => {});
    if (key.startsWith('killer')) await rig.die();
    done.push(key);
  };
  const handlers = {
    event: defineHandler({ name: 'event', create: () => ({ handle: ({ id }, { signal }) => call(id, signal) }) }),
    task: defineHandler({
      name: 'task',
      tasks: true,
      create: () => ({
        handle: () => ({ tasks: { work: { timeoutMs: 10 * LONG_MS } } }),
        runTask: ({ key }, { signal }) => call(key, signal),
      }),
    }),
  };
  const pipelines = Object.entries(kinds).map(([name, kind]) => ({
    name,
    topic: name,
    handler: { use: handlers[kind], retry: { attempts }, concurrency: 2 },
  }));
  const rig: PathRig = await PathRig.start({ handler: () => ({}), config: { topics: { p: {}, q: {} }, pipelines } });
  const send = async (topic: string, id: string): Promise<void> => {
    await rig.pipelines.publish(topic, [{ type: 'work', id, partitionkey: id }]);
    await rig.clock.advance(0);
  };
  const givenUp = () => rig.pipelines.deadLetters().map(({ event }) => propertiesOf(event).partitionkey);
  return { rig, done, send, givenUp };
}

for (const killer of KINDS) {
  for (const innocent of KINDS) {
    t(`a killing ${killer} fails after seven crashes, and another handler's slow ${innocent} finishes`, async () => {
      for (const killerMs of [10, 3000, 15_000]) {
        for (const isFirst of [true, false]) {
          const kinds = isFirst ? { p: killer, q: innocent } : { p: innocent, q: killer };
          const { rig, done, send, givenUp } = await twoPipelines(kinds, isFirst ? 1 : 50);
          const slow = `slow ${innocent === 'task' ? 200_000 : 25_000}`;
          await send(isFirst ? 'q' : 'p', slow);
          await send(isFirst ? 'p' : 'q', `killer ${killerMs}`);
          assert.equal([await rig.restartUntilAlive(LONG_MS), givenUp(), done], [7, [`killer ${killerMs}`], [slow]]);
        }
      }
    });
  }

  t(`six kills in a row fail no ${killer} with one attempt`, async () => {
    const { rig, done, send, givenUp } = await twoPipelines({ p: killer, q: killer });
    await send('p', 'slow 25000');
    for (let kills = 0; kills < 6; kills += 1) await rig.clock.advance(5000).then(() => rig.restart());
    await rig.clock.advance(LONG_MS);
    assert.equal([givenUp(), done], [[], ['slow 25000']]);
  });

  t(`a slow ${killer} outlasts several killing tasks in a row`, async () => {
    const { rig, done, send } = await twoPipelines({ p: 'task', q: killer });
    await send('q', 'slow 25000');
    for (const ms of [2000, 2001, 2002, 2003]) await send('p', `killer ${ms}`);
    await rig.restartUntilAlive(LONG_MS);
    assert.equal([rig.isDead, done], [false, ['slow 25000']]);
  });

  for (const backup of ['works', 'fails']) {
    t(`after a restore, only a leftover ${killer} waits, until the backup ${backup}`, async () => {
      const { rig, done, send } = await twoPipelines({ p: killer, q: killer });
      const untilSafe = async (): Promise<void> => {
        await rig.clock.wait(5000, new AbortController().signal);
        if (backup === 'fails') throw new Error('the bucket is away');
      };
      await send('p', 'leftover 10');
      rig.options = { ...rig.options, restoredBackup: { isRepeated: false, untilSafe } };
      await rig.restart(1);
      await send('p', 'new 10');
      await rig.clock.advance(4000);
      assert.equal(done, ['new 10']);
      assert.match(String(rig.status.stall?.detail), 'waits until the backup');
      await rig.clock.advance(2000);
      assert.equal([done, rig.status.stall], [['new 10', 'leftover 10'], null]);
      assert.is(rig.lines.join().includes('the bucket is away'), backup === 'fails');
    });
  }
}

t('new work of another pipeline continues while a task is isolated', async () => {
  const { rig, done, send } = await twoPipelines({ p: 'task', q: 'task' });
  await send('p', 'slow 25000');
  for (let kills = 0; kills < 5; kills += 1) await rig.restart().then(() => rig.clock.advance(2000));
  await send('q', 'new 10');
  await rig.clock.advance(100);
  assert.equal([done, rig.lines.join().includes('runs alone')], [['new 10'], true]);
});

t('a task that ends the process after more than ten minutes gets all its attempts', async () => {
  const { rig, send, givenUp } = await twoPipelines({ p: 'task', q: 'task' }, 5);
  await send('p', 'killer 700000');
  assert.equal([await rig.restartUntilAlive(LONG_MS), givenUp()], [15, ['killer 700000']]);
});

t.after.each(() => PathRig.closeAll());
t.run();
