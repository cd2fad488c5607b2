import { eventually } from '../../../../support/eventually.ts';
import { PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/tasks: handing over');
t.after.each(() => PathRig.closeAll());

const TASKS = 20;

t('a reload does not wait for a chain of replaced tasks, each of which needs a commit', async () => {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  let endedAtClose: number | undefined;
  const rig: PathRig<number> = await PathRig.start<number>({
    hasState: true,
    declares: { tasks: true },
    settings: { stopTimeoutMs: 0 },
    topic: { partitions: 1 },
    handler: () => ({
      handle: () => ({ tasks: { job: {} } }),
      runTask: () => released,
      onTask: (_, { state = 0 }) => ({ state: state + 1 }),
      async close() {
        endedAtClose ??= await rig.pipelines.keysOf('p').query(({ counts }) => counts.partitions[0]?.tasks?.ended);
      },
    }),
  });
  for (let id = 0; id < TASKS; id += 1) await rig.publish([`${id}:a`]);
  const reloaded = rig.reload();
  await eventually(() => rig.lines.some((line) => line.includes('are interrupted')));
  release();
  await reloaded;
  await rig.clock.advance(60_000);
  assert.ok(endedAtClose !== undefined && endedAtClose <= 1, `${endedAtClose} had ended`);
  assert.is(await rig.pipelines.keysOf('p').stateOf('a'), TASKS);
});

t.run();
