/** npm runs scripts with cmd.exe on Windows, so those of an installation use nothing of a POSIX shell. */

import { readFileSync } from 'node:fs';
import { packageUrl } from '../../../../runtime/kit/own-files.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('package scripts');

const { scripts }: { scripts: Record<string, string> } = JSON.parse(readFileSync(packageUrl('package.json'), 'utf8'));

t('the scripts of an installation run only node, npm and tsc, without redirections or single quotes', () => {
  for (const name of ['prepare', 'prepack', 'setup', 'build']) {
    for (const command of String(scripts[name])
      .replaceAll(/"[^"$%`]*"/g, 'x')
      .split(/ (?:&&|\|\|) /)) {
      assert.match(command, /^(node|npm|tsc) [\w ./=-]+$/, `${name}: ${command}`);
    }
  }
});

t.run();
