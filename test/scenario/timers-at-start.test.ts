/** The order of timers and events around a start, on a real data directory. */

import { defineHandler } from '../../core/hooks/define.ts';
import { start } from '../../runtime/app/index.ts';
import { seamsWith } from '../../runtime/events/shared/seams.ts';
import { EndMarks } from '../../runtime/pipelines/event-path/intake/end-marks.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/timers-at-start');
const directory = makeTemporaryDirectory('timers-at-start');
t.after(() => directory.remove());

t(
  'a timer that came due while the process was down fires before an event that is published after the start',
  async () => {
    const seen: string[] = [];
    let dueMs = 0;
    const startWith = (life: number) => {
      const use = defineHandler({
        name: 'digests',
        state: true,
        create: () => ({
          handle({ type }) {
            seen.push(type);
            if (type !== 'set') return;
            dueMs = Date.now() + 500;
            return { timers: { digest: { at: dueMs } } };
          },
          // On a slow machine, it may come due before the stop.
          onTimer: () => (life === 2 ? void seen.push('timer') : { timers: { digest: { at: dueMs } } }),
        }),
      });
      const ensemble = { dataDir: directory.path, replicas: 1, clientPort: null };
      return start({
        config: { ensemble, propagator: 'log', pipelines: [{ name: 'p', topic: 'in', handler: { use } }] },
      });
    };
    const first = await startWith(1);
    await first.request('in', { type: 'set', partitionkey: 'a' }).finally(() => first.stop());
    await eventually(() => Date.now() > dueMs);
    const second = await startWith(2);
    await second.request('in', { type: 'later', partitionkey: 'a' }).finally(() => second.stop());
    assert.equal(seen, ['set', 'timer', 'later']);
  },
);

t("a start that cannot learn the topic's ends warns of the order", async () => {
  const lines: string[] = [];
  const seams = seamsWith((level, text) => void lines.push(`${level} ${text}`));
  const marks = new EndMarks(unchecked({ seams, signal: new AbortController().signal }));
  for (const writtenEnds of [
    async () => new Map(),
    () => Promise.reject(new Error('down')),
    () => new Promise(() => {}),
  ])
    await marks.markStart(unchecked({ hasWrittenEnds: true, writtenEnds }));
  assert.equal(
    lines.map((line) => /^warn .*timers.*: (.*)/.exec(line)?.[1]),
    ['down', 'no response within 3 s'],
  );
});

t.run();
