/** Other users of the machine cannot read a new data directory. */

import { chmodSync, mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { toPeerId } from '../../../../../core/kit/ids.ts';
import { openDataDirectory } from '../../../../../runtime/ensemble/storage/data-directory.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('storage/data-directory mode');

let temp: TemporaryDirectory;
t.before.each(() => {
  temp = makeTemporaryDirectory('mode');
});
t.after.each(() => temp.remove());

function open(path: string, logPath = path): void {
  openDataDirectory({ path, logPath, layout: { single: toPeerId(1) }, onLost: () => undefined }).release();
}

function modeOf(path: string): number {
  return statSync(path).mode & 0o777;
}

t('new directories for data and logs are for their owner only', () => {
  const [data, logs] = [join(temp.path, 'a', 'data'), join(temp.path, 'logs')];
  open(data, logs);
  assert.equal([modeOf(data), modeOf(logs)], [0o700, 0o700]);
});

t('an empty directory is closed to others, and one in use keeps its mode', () => {
  const data = join(temp.path, 'data');
  mkdirSync(data);
  chmodSync(data, 0o775);
  open(data);
  assert.is(modeOf(data), 0o770);
  chmodSync(data, 0o755);
  open(data);
  assert.is(modeOf(data), 0o755);
});

t.run();
