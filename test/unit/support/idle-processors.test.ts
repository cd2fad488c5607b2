import { IdleProcessors } from '../../support/idle-processors.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('support/idle-processors');

/** @param idleMs  of one of two processors, in each second */
function machineWith(idleMs: readonly number[]) {
  const machine = {
    seconds: 0,
    idleMs: () => [500, idleMs.slice(0, machine.seconds).reduce((sum, ms) => sum + ms, 900)],
    wait: async () => {
      await Promise.resolve();
      machine.seconds += 1;
    },
  };
  return machine;
}

t('each idle second admits one caller', async () => {
  const machine = machineWith([0, 20, 400, 0, 400, 400]);
  const processors = new IdleProcessors(machine);
  const admit = () => processors.until(() => true).then(() => machine.seconds);
  assert.equal(await Promise.all([admit(), admit()]), [3, 5]);
});

t('on a busy machine, the wait ends with the work', async () => {
  const machine = machineWith([]);
  await new IdleProcessors(machine).until(() => machine.seconds < 4);
  assert.is(machine.seconds, 4);
});

t.run();
