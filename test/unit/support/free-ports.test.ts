/** Two tests never get the same port, although neither has started its server yet. */
import { execFileSync } from 'node:child_process';
import { portVariables } from '../../support/free-ports.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('support/free-ports');

const PROGRAM = `import { findFreePorts } from '${import.meta.resolve('../../support/free-ports.js')}';
  for (let count = 0; count < 10; count++) console.log((await findFreePorts(3)).join('\\n'));`;

t('each job gets different ports, all from its own range', () => {
  const ports = [0, 1].flatMap((job) => {
    const env = portVariables(job, 2);
    const [from = 0, to = 0] = String(env.TEST_PORTS).split('-').map(Number);
    const output = execFileSync(process.execPath, ['--input-type=module', '-e', PROGRAM], { env, encoding: 'utf8' });
    const found = output.trim().split('\n').map(Number);
    return found.filter((port) => port >= from && port < to);
  });
  assert.is(new Set(ports).size, 60);
});

t.run();
