/** The manual of the built-in plugins is up to date, and its examples are accepted. */

import { readFileSync } from 'node:fs';
import { assert, suite } from '../support/suite.ts';
import { builtInPlugins, pluginsPages } from './plugins-page.ts';

const t = suite('manual/plugins page');

t('the pages on built-in plugins say what the definitions say', async () => {
  for (const [name, text] of pluginsPages(await builtInPlugins())) {
    const page = readFileSync(new URL(`../../../docs/${name}`, import.meta.url), 'utf8');
    assert.ok(page === text, `${name} is out of date: npm run manual`);
  }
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
