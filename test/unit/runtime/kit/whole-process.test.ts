/** Code that may run on an app's own thread must not use the members of `process` that mean only that thread there. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../../../runtime/kit/own-files.ts';
import { listProjectFiles } from '../../../support/source-graph.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/whole-process');
const root = fileURLToPath(packageUrl(''));

const USES = [
  /^[^*`\n]*\bprocess\.(exit|exitCode|abort|chdir|umask|stdin|on|once|addListener|prependListener)\b/m,
  /\b(exit|stdin)\b.* from 'node:process'/,
];
const EXEMPT = {
  'the seam itself': ['runtime/kit/whole-process.ts', 'runtime/app/start/own-thread/'],
  'only on the main thread': ['runtime/cli/', 'runtime/app/cli/', 'runtime/build/', 'runtime/app/services/signals/'],
  'about their own thread': [
    'runtime/kit/code-cache.ts',
    'runtime/ensemble/replica/replica-life.ts',
    'runtime/pipelines/base/handler/handler-thread.ts',
    'runtime/streams/worker-side/steps-thread.ts',
  ],
};

t('exits, signals and standard input go through whole-process.ts', () => {
  const exempt = Object.values(EXEMPT).flat();
  const users = listProjectFiles(root)
    .filter((path) => /^(runtime|plugins)\/.*\.ts$/.test(path) && !exempt.some((start) => path.startsWith(start)))
    .filter((path) => USES.some((use) => use.test(readFileSync(join(root, path), 'utf8'))));
  assert.equal(users, []);
});

t.run();
