/** An urgent job behind a live backlog on `log` (E233). The world's worker reads too fast to fall behind, so this needs a real one. */

import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/urgent-jobs', { timeoutMs: 120_000 });
const BACKLOG = 7000;
/** What the manual promises. */
const OVERTAKING_MAX = 256;

t('an urgent job overtakes a backlog that has begun to flow', async () => {
  const [flowing, urgent] = [Promise.withResolvers<void>(), Promise.withResolvers<number>()];
  let begun = 0;
  const mail = defineJob({
    name: 'mail',
    run({ data }: { data?: unknown }): void {
      if (data === 'urgent') urgent.resolve(begun);
      else if (++begun === 300) flowing.resolve();
    },
  });
  const folder = makeTemporaryDirectory('urgent-jobs');
  const app = defineApp({ handlers: [mail], signals: false, log() {}, config: { ensemble: { dataDir: folder.path } } });
  try {
    const mails = runsOf(app, mail);
    await mails.result((await mails.start('first')).key);
    await Promise.all(Array.from({ length: BACKLOG }, (_, at) => mails.start(at)));
    await flowing.promise;
    await mails.start('urgent', { priority: 1 });
    const before = begun;
    const passed = (await urgent.promise) - before;
    assert.ok(BACKLOG - before > 2 * OVERTAKING_MAX, `only ${BACKLOG - before} jobs were waiting`);
    assert.ok(passed <= OVERTAKING_MAX, `${passed} of ${BACKLOG - before} waiting jobs began before it`);
  } finally {
    await app.close();
    folder.remove();
  }
});

t.run();
