import { guessReplicas, simpleSettingsIn } from '../../../../runtime/cli/start-command.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('cli/start-command');

t('the number of early threads comes from the command line, the environment, or the default', () => {
  assert.is(guessReplicas([], {}), 3);
  assert.is(guessReplicas(['--replicas', '5'], {}), 5);
  assert.is(guessReplicas(['--in-memory', '--replicas=1'], { THREADKEEPER_REPLICAS: '5' }), 1);
  assert.is(guessReplicas([], { THREADKEEPER_REPLICAS: '5' }), 5);
});

t('or else from the configuration file, as far as that says it among the simple settings of the ensemble', () => {
  const guess = (file: object, args: readonly string[] = []) =>
    guessReplicas(args, {}, simpleSettingsIn(JSON.stringify(file, null, 2)));
  assert.is(guess({ ensemble: { clientPort: 0, replicas: 1, ui: {} } }), 1);
  assert.is(guess({ ensemble: { replicas: 1 } }, ['--replicas', '5']), 5);
  assert.is(guess({ ensemble: { connect: 'zk1:2181' } }), 0);
  assert.is(guess({ ensemble: { ui: { port: 1 }, replicas: 5 } }), 3);
  assert.is(guess({ pipelines: [{ options: { connect: 'elsewhere', replicas: 1 } }] }), 3);
});

t('each zoo.cfg counts as one server', () => {
  assert.is(guessReplicas(['zoo.cfg'], {}), 1);
  assert.is(guessReplicas(['a.properties', 'b.properties'], {}), 2);
});

t('nothing starts for somebody who wants help, or an ensemble elsewhere', () => {
  assert.is(guessReplicas(['--help'], {}), 0);
  assert.is(guessReplicas(['--connect', 'zk1:2181'], {}), 0);
  assert.is(guessReplicas([], { THREADKEEPER_CONNECT: 'zk1:2181' }), 0);
});

t('an invalid number means the default, and at most seven threads start early', () => {
  assert.is(guessReplicas(['--replicas', 'many'], {}), 3);
  assert.is(guessReplicas(['--replicas', '-2'], {}), 3);
  assert.is(guessReplicas(['--replicas', '200'], {}), 7);
});

t.run();
