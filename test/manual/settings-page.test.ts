/** What is written from the descriptions of settings: editors say what the loader says. */

import { readFileSync } from 'node:fs';
import { Ajv } from 'ajv';
import { parseJsonConfig } from '../../core/kit/json-text.ts';
import type { StandardIssue } from '../../core/kit/standard-schema.ts';
import { CONFIGURATION } from '../../runtime/app/config/configuration.ts';
import { ENSEMBLE_SETTINGS } from '../../runtime/ensemble/replica/ensemble-config.ts';
import { assert, suite } from '../support/suite.ts';
import { settingsPage } from './settings-page.ts';

const page = suite('manual/settings page');
const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

page('it gives the defaults of apps and jobs where those differ', () => {
  assert.match(read('docs/appendix/settings.md'), '| `clientPort` | `2181`; in an app, `null` |');
  assert.match(read('docs/appendix/settings.md'), '| `timeoutMs` | `30000` (30 s); for a job, `3600000` (1 hour) |');
});

page('a setting without a meaning is refused', () => {
  assert.throws(() => settingsPage(new Map()), /needs a comment/);
});

const validate = new Ajv({ strictTypes: false }).compile(JSON.parse(read('docs/settings.schema.json')));

page('the schema takes the configurations of this repository', () => {
  for (const path of ['cosmiconfig.json', 'examples/threadkeeper-plugin-template/threadkeeper.config.json']) {
    assert.ok(validate(parseJsonConfig(read(path))), `${path}: ${JSON.stringify(validate.errors)}`);
  }
});

page('the schema and the loader judge values of every setting alike', () => {
  const values = [
    -2,
    -1,
    0,
    0.5,
    1,
    3,
    100,
    65_536,
    2 ** 31,
    true,
    null,
    '',
    'text',
    'none',
    'TLSv1.2',
    ['ip'],
    [''],
    {},
    { bob: 'x' },
  ];
  for (const key of Object.keys(ENSEMBLE_SETTINGS)) {
    for (const value of values) {
      // A zoo.cfg and the environment have them as one text, which the loader takes too.
      if (key === 'fourLetterWords' && typeof value === 'string') continue;
      const issues: StandardIssue[] = [];
      const configuration = { ensemble: { [key]: value } };
      CONFIGURATION.read(configuration, [], issues);
      assert.is(validate(configuration), issues.length === 0, JSON.stringify({ configuration, issues }));
    }
  }
});

page.run();
