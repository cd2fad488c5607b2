import {
  type DirectoryFact,
  judgeCache,
  judgeClock,
  judgeDirectory,
  judgeFiles,
  judgeMemory,
  judgePort,
} from '../../../../runtime/cli/doctor-findings.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('cli/doctor-findings');

const GIB = 1024 ** 3;
const GOOD: DirectoryFact = { path: '/data', problem: null, freeBytes: 9 * GIB, syncMs: 1, newestMs: 0 };
const NOW = Date.UTC(2026, 5, 1);

t('little memory and a low limit of open files are warnings', () => {
  assert.is(judgeMemory(GIB, 3).level, 'ok');
  assert.is(judgeMemory(GIB / 4, 3).level, 'warn');
  assert.is(judgeFiles(1024).level, 'warn');
  assert.match(judgeFiles(1024).advice ?? '', 'ulimit -n');
  assert.is(judgeFiles(1_048_576).level, 'ok');
  assert.is(judgeFiles(null).level, 'ok');
});

t('a clock behind the newest data file is a warning; one that is years behind fails', () => {
  assert.is(judgeClock(NOW, [GOOD]).level, 'ok');
  assert.is(judgeClock(NOW, [{ ...GOOD, newestMs: NOW + 30_000 }]).level, 'ok');
  const back = judgeClock(NOW, [GOOD, { ...GOOD, path: '/two', newestMs: NOW + 3_600_000 }]);
  assert.is(back.level, 'warn');
  assert.match(back.found, '/two');
  assert.is(judgeClock(0, []).level, 'fail');
});

t('a port that cannot be bound fails, with its use and the reason', () => {
  const fact = { use: 'client port of replica 2', host: '127.0.0.1', port: 2182, error: null };
  assert.is(judgePort(fact).level, 'ok');
  assert.is(judgePort({ ...fact, port: 0 }).level, 'ok');
  const used = judgePort({ ...fact, error: 'EADDRINUSE' });
  assert.is(used.level, 'fail');
  assert.is(used.found, 'client port of replica 2: 127.0.0.1:2182 is in use');
  assert.match(judgePort({ ...fact, error: 'EACCES' }).advice ?? '', '1023');
  assert.match(judgePort({ ...fact, error: 'EADDRNOTAVAIL' }).advice ?? '', 'host');
});

t('a directory needs to be usable, with free space, on a fast disk', () => {
  assert.is(judgeDirectory(GOOD).level, 'ok');
  assert.is(judgeDirectory({ ...GOOD, problem: 'EACCES' }).level, 'fail');
  assert.is(judgeDirectory({ ...GOOD, freeBytes: 1024 }).level, 'fail');
  assert.is(judgeDirectory({ ...GOOD, freeBytes: GIB }).level, 'warn');
  assert.is(judgeDirectory({ ...GOOD, syncMs: 50 }).level, 'warn');
  assert.is(judgeDirectory({ ...GOOD, freeBytes: null, syncMs: null }).level, 'ok');
});

t('a missing code cache is a warning only if no start can fill it', () => {
  assert.is(judgeCache({ isFilled: true, isWritable: false }).level, 'ok');
  assert.is(judgeCache({ isFilled: false, isWritable: true }).level, 'ok');
  const { level, advice } = judgeCache({ isFilled: false, isWritable: false });
  assert.is(level, 'warn');
  assert.match(advice ?? '', 'threadkeeper warm-cache');
});

t.run();
