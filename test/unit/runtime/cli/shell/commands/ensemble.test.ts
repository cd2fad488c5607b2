/** The file of `reconfig -file`. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readMembers } from '../../../../../../runtime/cli/shell/commands/ensemble.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('cli/shell/commands/ensemble');

const directory = makeTemporaryDirectory('reconfig-file');
t.after(() => directory.remove());

const SERVERS = ['server.1=a:2888:3888;2181', 'server.2=b:2888:3888;2181'];

t('the servers of a file are found, whatever its encoding and its line ends', () => {
  const file = join(directory.path, 'zoo.cfg.dynamic');
  for (const end of ['\n', '\r\n', '\r']) {
    const text = ['version=100000000', ...SERVERS, ''].join(end);
    for (const content of [text, Buffer.from(`\ufeff${text}`, 'utf16le')]) {
      writeFileSync(file, content);
      assert.equal(readMembers(file), SERVERS, JSON.stringify(end));
    }
  }
});

t.run();
