import { PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/tasks, behind a backlog');
const BACKLOG = Array.from({ length: 300 }, (_, n) => `k${n}`);

/** The type `start` starts a task of 100 ms. Each event takes `handleMs`. `calls` lists what has happened, without the backlog. */
async function open({ handleMs, priorities }: { readonly handleMs: number; readonly priorities: boolean }) {
  const calls: string[] = [];
  const rig = new PathRig<string>({
    declares: { tasks: true },
    settings: { concurrency: 2, priorities },
    pipeline: { inFlightMax: 10 },
    handler: (clock) => ({
      async handle({ type, data }, { key, signal }) {
        await clock.wait(handleMs, signal);
        if (type === 'note') calls.push(`note ${key}`);
        return type === 'start' ? { tasks: { job: {} }, ...(data as object) } : {};
      },
      async runTask({ key }, { signal }) {
        calls.push(`run ${key}`);
        await clock.wait(100, signal);
      },
      onTask: ({ key }) => void calls.push(`done ${key}`),
      onTimer: ({ key }) => void calls.push(`timer ${key}`),
    }),
  });
  await rig.restart();
  return { rig, clock: rig.clock, calls };
}

for (const priorities of [false, true]) {
  t(`an outcome skips the backlog, but not an earlier event of its key (priorities: ${priorities})`, async () => {
    const { rig, clock, calls } = await open({ handleMs: 10, priorities });
    await rig.publish(['a', 'b'], { type: 'start' });
    await rig.publish(BACKLOG);
    await rig.publish(['2:b'], { type: 'note' });
    await clock.advance(300);
    assert.equal(calls, ['run a', 'run b', 'done a']);
    await clock.advance(3000);
    assert.equal(calls.slice(3), ['note b', 'done b']);
  });
}

t('an outcome does not skip the backlog ahead of an earlier timer of its key', async () => {
  const { rig, clock, calls } = await open({ handleMs: 10, priorities: false });
  await rig.publish(['a'], { type: 'start', data: { timers: { early: { afterMs: 50 } } } });
  await rig.publish(BACKLOG);
  await clock.advance(3000);
  assert.equal(calls, ['run a', 'timer a', 'done a']);
});

/** One task waits. A pause then stores a backlog, and another start behind it. */
async function resumeWith(waiting: object, added: object, handleMs = 10) {
  const opened = await open({ handleMs, priorities: true });
  const { rig, clock } = opened;
  await rig.pipelines.pause('p', { only: 'tasks' });
  await rig.publish(['older'], { type: 'start', ...waiting });
  await clock.advance(handleMs);
  await rig.publish(BACKLOG.slice(0, 30));
  await rig.publish(['newer'], { type: 'start', ...added });
  await rig.pipelines.resume('p');
  return opened;
}

for (const [waiting, added] of [
  [{}, { priority: 1 }],
  [{ priority: 5 }, {}],
] as const) {
  t(
    `after a pause, a task with ${JSON.stringify(waiting)} waits for a start with ${JSON.stringify(added)}`,
    async () => {
      const { clock, calls } = await resumeWith(waiting, added);
      await clock.advance(500);
      assert.equal(calls.slice(0, 2), ['run newer', 'run older']);
    },
  );
}

t('after a pause, a task waits for no event of its own priority', async () => {
  const { clock, calls } = await resumeWith({}, {});
  await clock.advance(0);
  assert.equal(calls, ['run older']);
});

t('after a pause, a slow urgent event holds up tasks for ten seconds, and status says so', async () => {
  const { rig, clock, calls } = await resumeWith({}, { priority: 1 }, 20_000);
  await clock.advance(9999);
  assert.equal(calls, []);
  assert.match(rig.status.tasks?.reason ?? '', /more urgent events/);
  await clock.advance(1);
  assert.equal(calls, ['run older']);
});

t.after.each(() => PathRig.closeAll());
t.run();
