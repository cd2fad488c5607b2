/** The examples on the page of the built-in plugins are accepted. */

import { assert, suite } from '../support/suite.ts';
import { builtInPlugins } from './plugins-page.ts';

const t = suite('manual/plugins page');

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
