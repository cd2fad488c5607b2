/** The manual of the built-in plugins is up to date, and its examples are accepted. */

import { readFileSync } from 'node:fs';
import { assert, suite } from '../support/suite.ts';
import { builtInPlugins, pluginsPage } from './plugins-page.ts';

const t = suite('manual/plugins page');

t('the page on built-in plugins says what the definitions say', async () => {
  const page = readFileSync(new URL('../../../docs/built-in-plugins.md', import.meta.url), 'utf8');
  assert.ok(page === pluginsPage(await builtInPlugins()), 'built-in-plugins.md is out of date: npm run manual');
});

t('each plugin has an example that its options accept', async () => {
  for (const { kind, name, text, options } of await builtInPlugins()) {
    const [, example = ''] = /```json\n([\s\S]*?)```/.exec(text) ?? [];
    assert.ok(example !== '', `${kind} ${name} has an example`);
    const step = JSON.parse(example);
    assert.is(step.use, name);
    const { issues = [] } = await options['~standard'].validate(step.options);
    assert.equal(issues, [], `${kind} ${name}`);
  }
});

t.run();
