/** Random calls of a queue's handle, with repeated ids and restarts, while its jobs take time, fail and time out. */

import { collect } from '../../../support/collect.ts';
import { unchecked } from '../../../support/unchecked.ts';
import { type Fate, RETRY, type Scene, TIMEOUT_MS } from '../scene.ts';
import { errorOf } from '../trace.ts';

const KEYS = ['a/1', 'a/2', 'a/3', 'b/1', 'b/2'];

export async function playJobs(scene: Scene, { cancelsSelections } = { cancelsSelections: true }): Promise<void> {
  const { dice, trace } = scene;
  const job = jobOf(scene);
  const jobs = () => scene.build.workflow.runsOf(scene.topology, job);
  const passTime = async (ms: number): Promise<void> => {
    await scene.topology.advance(ms);
    for (const key of KEYS) await scene.readRun(jobs(), key);
    trace.noteChange('queue', 'counts', await jobs().counts());
    const failed = await collect(jobs().list({ phase: 'failed' }));
    trace.noteChange(
      'queue',
      'failed',
      failed.map(({ key }) => key),
    );
  };
  await scene.restart({ handlers: [job] });
  for (let move = 0; move < 40; move += 1) {
    const [key, prefix] = [dice.pick(KEYS), dice.pick(['a/', 'b/'])];
    const call = (name: string, promise: Promise<unknown>) => trace.noteOutcome('calls', `${move} ${name}`, promise);
    // In a pause, a retry would wait for the resume.
    const retry = () =>
      jobs()
        .resume()
        .then(() => jobs().retry(dice.pick([key, { prefix }])));
    await scene.move([
      [14, () => call('start', jobs().start(scene.drawFate(`job${move}`), drawOptions(scene, key)))],
      [2, () => call(`cancel ${key}`, jobs().cancel(key, { keepRunning: dice.chance(0.3) }))],
      [1, () => call(`cancel ${prefix}`, cancelsSelections ? jobs().cancel({ prefix }) : jobs().cancel(key))],
      [
        1,
        () =>
          call(
            `remove ${key}`,
            Promise.resolve().then(() => jobs().remove(key)),
          ),
      ],
      [3, () => call('retry', retry())],
      [1, () => jobs().pause()],
      [1, () => jobs().resume()],
      [1, () => scene.restart()],
    ]);
    await passTime(dice.pick([100, 1000, 3000]));
  }
  await jobs().resume();
  for (const ms of [30_000, 600_000]) await passTime(ms);
}

function drawOptions({ dice }: Scene, key: string) {
  return {
    key,
    id: dice.pick([undefined, `${key}-${dice.below(3)}`]),
    delayMs: dice.pick([undefined, undefined, dice.between(1, 6000)]),
    priority: dice.pick([undefined, dice.between(1, 6)]),
    attempts: dice.pick([undefined, undefined, 1]),
    ifOpen: dice.pick([undefined, 'update', 'reschedule', 'ignore'] as const),
  };
}

function jobOf(scene: Scene) {
  const { dice, trace } = scene;
  return scene.build.workflow.defineJob({
    name: 'job',
    concurrency: dice.pick([1, 2, 10]),
    retry: RETRY,
    timeoutMs: TIMEOUT_MS,
    keepMs: 300_000,
    async run({ data }, { key, id, attempt, signal, checkpoint, resumed }) {
      const fate = unchecked<Fate>(data);
      trace.note(key, 'run', fate.name, trace.alias(key, id), { attempt, resumed }, scene.time);
      if (fate.takesMs > 0) await checkpoint(attempt);
      await scene.meet(fate, signal);
      return fate.name;
    },
    onFailure: (error, { partitionkey }) => trace.note(String(partitionkey), 'onFailure', errorOf(error)),
  });
}
