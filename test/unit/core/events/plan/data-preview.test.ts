import { previewOf } from '../../../../../core/events/plan/data-preview.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/plan/data-preview');

t('short data is its JSON, and long or deep data is cut', () => {
  const data = { to: 'a "b"', items: [1, null, { isNew: true }] };
  assert.is(previewOf(data), JSON.stringify(data));
  assert.match(previewOf('x'.repeat(1000)), /^"x{159}…$/);
  assert.match(previewOf(JSON.parse('['.repeat(1000) + ']'.repeat(1000))), /^\[{160}…$/);
});

t('secrets are hidden at any depth, also if the cut would fall inside one', () => {
  const data = [{ user: { password: 1234 }, credentials: { id: 'a' } }, `postgres://ada:${'x'.repeat(500)}@db`];
  assert.is(previewOf(data), '[{"user":{"password":"(hidden)"},"credentials":"(hidden)"},"(hidden)"]');
});

t.run();
