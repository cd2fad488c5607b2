/** Traces of failed tests name the sources. */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../../runtime/kit/own-files.ts';
import { toSourcePlaces } from '../../support/source-places.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('support/source-places');

t('a trace leads to the line of the source, and what has no map stays as it is', () => {
  const { stack = '' } = new Error('here');
  const [, path = '', line] = /at .*?(\/[^\s(]*source-places\.test\.ts):(\d+):\d+/.exec(toSourcePlaces(stack)) ?? [];
  assert.is(path, fileURLToPath(packageUrl('test/unit/support/source-places.test.ts')));
  assert.match(readFileSync(path, 'utf8').split('\n')[Number(line) - 1] ?? '', "new Error('here')");
  for (const text of ['at /nowhere/at-all.js:1:2', 'at node:internal/timers:581:17', 'http://127.0.0.1:80/a.js']) {
    assert.is(toSourcePlaces(text), text);
  }
});

t.run();
