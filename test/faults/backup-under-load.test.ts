/** The short form of `npm run soak -- backup`. */

import { backupRun, describeRun } from '../kills/backup-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/backup under load');

t(
  'backups under transactions and compaction restore with every event, znode, state and offset exactly once',
  async () => {
    const report = await backupRun({ seed: 1, wantsMore: (backups) => backups < 2, hasKills: true });
    process.stdout.write(`${describeRun(report)}\n`);
    assert.equal(report.faults, []);
  },
);

t.run();
