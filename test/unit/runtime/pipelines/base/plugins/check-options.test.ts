import { ConfigError } from '../../../../../../core/kit/errors.ts';
import { checkOptions } from '../../../../../../runtime/pipelines/base/plugins/check-options.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { unchecked } from '../../../../../support/unchecked.ts';

const options = suite('runtime/pipeline/options');

options('errors of any schema library are reported in its words, with the key', async () => {
  const issues = [{ message: 'Invalid input: expected string, received undefined', path: ['who', { key: 'name' }, 0] }];
  const recipe = {
    options: { '~standard': { version: 1, vendor: 'zod', validate: () => ({ issues }) } } as const,
    create: () => null,
  };
  const error = await assert.rejects(checkOptions(recipe, {}, { origin: 'rc', key: 'options' }), ConfigError);
  assert.is(
    error.message,
    "rc: options.who.name[0]: expected a value that the plugin's schema accepts (Invalid input: expected string, received undefined)",
  );
});

options('a plugin whose options are no schema is named as such', async () => {
  const recipe = { options: unchecked<never>(() => ({})), create: () => null };
  const error = await assert.rejects(checkOptions(recipe, {}, { origin: 'rc', key: 'options' }), ConfigError);
  assert.match(error.message, /^rc: options: expected a plugin whose `options` are a Standard Schema/);
});

options.run();
