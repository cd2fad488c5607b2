/** An app as process 1 of a container, which gets no signal's default action. It needs Linux and `unshare`. */

import { spawnSync } from 'node:child_process';
import { assert, suite } from '../support/suite.ts';

const t = suite('install/process-one');

t('SIGTERM ends the process', () => {
  const code = `import { defineApp } from '${import.meta.resolve('threadkeeper')}';
    await defineApp({ config: { ensemble: { inMemory: true } } }).start();
    setInterval(() => {}, 1000);
    console.log(process.pid);
    process.kill(process.pid, 'SIGTERM');`;
  const container = ['--map-current-user', '--pid', '--fork', '--kill-child'];
  const { status, stdout, stderr } = spawnSync(
    'unshare',
    [...container, process.execPath, '--input-type=module', '-e', code],
    {
      encoding: 'utf8',
      timeout: 100_000,
      killSignal: 'SIGKILL',
    },
  );
  assert.equal([status, stdout], [143, '1\n'], stderr);
});

t.run();
