/**
 * Limits the modules that are loaded before an ensemble serves, because three threads load them at the same time. A
 * module that is needed later should be loaded later.
 */

import { staticModulesOf } from '../../../../support/static-modules.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('replica/replica-thread');

const THREAD = ['runtime/ensemble/replica/replica-thread.js', 'runtime/ensemble/replica/replica-life.js'];
const FILES = 'runtime/ensemble/storage/file-storage.js';
const MEMORY = 'runtime/ensemble/storage/memory-storage.js';

const NOT_IN_A_REPLICA =
  /^runtime\/(app|client|events\/pipeline|ensemble\/(security\/(?!auth-policy)|admin\/(commands|http|metrics)|net\/tls))|^core\/(hooks|client|events)|^plugins/;

t('a replica on disk loads at most 158 modules before it opens its ports, one in memory 139', () => {
  assert.ok(staticModulesOf(...THREAD, FILES).files.length <= 158, `${staticModulesOf(...THREAD, FILES).files.length}`);
  assert.ok(
    staticModulesOf(...THREAD, MEMORY).files.length <= 139,
    `${staticModulesOf(...THREAD, MEMORY).files.length}`,
  );
});

t('a replica in memory loads no code for files', () => {
  const storage = staticModulesOf(...THREAD, MEMORY).files.filter((file) =>
    file.startsWith('runtime/ensemble/storage/'),
  );
  const needed = ['replica-place', 'memory-storage'];
  assert.equal(
    storage,
    needed.map((name) => `runtime/ensemble/storage/${name}.js`),
  );
});

t('until then, a replica loads no packages, and no code of the configuration, clients, pipelines, HTTP and TLS', () => {
  const { files, packages } = staticModulesOf(...THREAD, FILES);
  assert.equal(
    packages.filter((name) => !name.startsWith('node:')),
    [],
  );
  assert.equal(
    files.filter((file) => NOT_IN_A_REPLICA.test(file)),
    [],
  );
});

t('the main thread loads at most 133 modules and no package before it starts the replicas', () => {
  const entries = ['dispatch', 'start-command', 'start'].map((name) => `runtime/cli/${name}.js`);
  const { files, packages } = staticModulesOf(...entries, 'runtime/app/start/start-runtime.js');
  assert.ok(files.length <= 133, `${files.length}`);
  assert.equal(
    packages.filter((name) => !name.startsWith('node:')),
    [],
  );
});

t.run();
