/** `node dist/test/ci/record.js LOG` refreshes test/durations.tsv from the log of .ci/run. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatDurations, readDurations, TABLE } from '../support/durations.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { listTestFiles } from '../support/test-files.ts';
import { withMeasurements } from './measurements.ts';

const [log, ...more] = process.argv.slice(2);
if (log === undefined || more.length > 0) {
  console.error('usage: node dist/test/ci/record.js LOG');
  process.exit(2);
}
const table = withMeasurements(readDurations(THIS_CHECKOUT), readFileSync(log, 'utf8'), listTestFiles(THIS_CHECKOUT));
writeFileSync(join(THIS_CHECKOUT, TABLE), formatDurations(table));
console.log(`Recorded the run of ${table.commit}. Commit ${TABLE}.`);
