/** An update of several files that lands while `--watch` is reading them. */

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { FileWatch } from '../../../../runtime/cli/file-watch.ts';
import { digestOfFile } from '../../../../runtime/pipelines/base/plugins/plugin-code.ts';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const t = suite('cli/file-watch');
const directory = makeTemporaryDirectory('file-watch');
const { readFileSync } = fs;

function readWith(read: (path: string) => Buffer): void {
  Object.assign(fs, { readFileSync: read });
  syncBuiltinESMExports();
}

t.after(() => {
  readWith(readFileSync);
  directory.remove();
});

t('an update in the middle of a check is reported with all its files', async () => {
  const paths = ['rc.json', 'bill.mjs'].map((name) => join(directory.path, name));
  for (const path of paths) fs.writeFileSync(path, 'one');
  const files = new Map(paths.map((path) => [path, digestOfFile(path)]));
  readWith((read) => {
    if (read === paths[1]) {
      readWith(readFileSync);
      for (const path of paths) fs.writeFileSync(path, 'two');
    }
    return readFileSync(read);
  });
  const reports: unknown[] = [];
  const report = async (what: unknown): Promise<void> => void reports.push(what);
  const watch = new FileWatch({ files: () => files, changed: report, failed: report });
  await eventually(() => reports.length > 0).finally(() => watch.close());
  assert.equal(reports, [paths]);
});

t.run();
