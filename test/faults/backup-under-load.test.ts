/** The short form of `npm run soak -- backup`, which also repeats backups, and kills replicas and backups. */

import { backupRun, describeRun } from '../kills/backup-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/backup under load');

t(
  'a backup under transactions and compaction restores with every event, znode, state and offset exactly once',
  async () => {
    const report = await backupRun({ seed: 1, wantsMore: () => false, hasKills: false });
    process.stdout.write(`${describeRun(report)}\n`);
    assert.equal(report.faults, []);
  },
);

t.run();
