/** The record of crashes, in the situations that the simulated incidents lack. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HealthFiles } from '../../../../../../runtime/app/data/directory/health-files.ts';
import { CrashHistory } from '../../../../../../runtime/app/services/health/crash-history.ts';
import { machineName, pidSpace } from '../../../../../../runtime/app/services/health/process-facts.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('app/services/health/crash history');
const directory = makeTemporaryDirectory('health-files');
t.after(() => directory.remove());

t('in a shared folder, a restarted container is a crash, but a living worker or another host is not', () => {
  const files = new HealthFiles(directory.path, (_, text) => assert.unreachable(text));
  const living = new CrashHistory(files);
  living.beginWork('shared');
  files.write('worker-a.json', { host: 'another', pid: 1, pidSpace: 'other', running: ['billing'] });
  files.write('worker-b.json', { host: machineName(), pid: 1, pidSpace: 'other', running: ['mail'] });
  const next = new CrashHistory(files);
  next.beginWork('shared');
  const names = files.names();
  next.endWork('failed start');
  living.endWork('stop');
  assert.is(names.filter((name) => name.startsWith('worker')).length, 3);
  assert.equal(
    new CrashHistory(files).crashes.map(({ running }) => running),
    [['mail']],
  );
});

t('an earlier process with our pid and our namespace has crashed', () => {
  const path = join(directory.path, 'same pid');
  mkdirSync(path);
  const files = new HealthFiles(path, (_, text) => assert.unreachable(text));
  const worker = { host: machineName(), pid: process.pid, pidSpace: pidSpace(), running: ['mail'] };
  files.write(`worker-${worker.host}-${worker.pid}-earlier-1.json`, worker);
  const next = new CrashHistory(files);
  next.beginWork('shared');
  next.endWork('stop');
  assert.equal(
    next.crashes.map(({ running }) => running),
    [['mail']],
  );
});

t('a damaged file counts as missing, and a deleted directory stays deleted', () => {
  const path = join(directory.path, 'damaged');
  const files = new HealthFiles(path, (_, text) => assert.unreachable(text));
  files.write('crashes.json', []);
  assert.not.ok(existsSync(path));
  mkdirSync(join(path, '.health'), { recursive: true });
  for (const text of ['', '[{"atMs', '{}', '[null]', '[{"atMs":"x"}]']) {
    writeFileSync(join(path, '.health', 'crashes.json'), text);
    assert.equal(new CrashHistory(files).crashes, [], text);
  }
});

t.run();
