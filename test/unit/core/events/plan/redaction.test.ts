import { fillIn, isSecret, redact } from '../../../../../core/events/plan/redaction.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/plan/redaction');

t('secret keys and URLs with passwords are hidden; paths of files with secrets are not', () => {
  const secrets: readonly (readonly [string, unknown])[] = [
    ['password', 'x'],
    ['dbPassword', 'x'],
    ['X-Api-Key', 'x'],
    ['Authorization', 'Bearer x'],
    ['accessToken', 'x'],
    ['url', 'postgres://me:pw@db/x'],
    ['/config/secret', 'x'],
    ['dsn', 'Server=db;User Id=shop;Password=x'],
    ['target', 'host=db password=x'],
  ];
  for (const [name, value] of secrets) assert.ok(isSecret(name, value), name);
  const open: readonly (readonly [string, unknown])[] = [
    ['passwordFile', '/run/secrets/x'],
    ['partitionkey', 'k'],
    ['maxTokens', 5],
    ['password', ''],
    ['token', { type: 'string' }],
    ['url', 'http://host:80/a@b'],
    ['key', 'data.id'],
  ];
  for (const [name, value] of open) assert.not.ok(isSecret(name, value), name);
});

t("of a driver's connection, only the address is stored, and a rollback does not swap the rest", () => {
  const withKey = (key: string) => ({ options: { connection: { host: 'db', port: 5432, ssl: { key } } } });
  const stored = redact(withKey('first'));
  assert.equal(stored.value, withKey('(hidden)'));
  assert.equal(fillIn(stored, withKey('second'), [withKey('first')]).value, withKey('first'));
  assert.equal(fillIn(stored, withKey('second')).missing, [['options', 'connection', 'ssl', 'key']]);
});

t('the stored text contains no secrets, and lists the place of each', () => {
  const { value, hidden } = redact({
    a: [{ password: 'hunter2' }],
    act: () => 'hunter2',
    n: Number.NaN,
    gone: undefined,
  });
  assert.equal(value, { a: [{ password: '(hidden)' }], act: '(hidden)', n: '(hidden)' });
  assert.equal(hidden, [['a', '0', 'password'], ['act'], ['n']]);
  assert.equal(JSON.parse(JSON.stringify(value)), value);
});

t('hidden values are restored from a known configuration, and missing ones are listed', () => {
  const redacted = redact({ p: { password: 'old', text: '(hidden)' }, q: { token: 'old' } });
  const { value, missing } = fillIn(redacted, { p: { password: 'new', text: 'other' } });
  assert.equal(value, { p: { password: 'new', text: '(hidden)' }, q: { token: '(hidden)' } });
  assert.equal(missing, [['q', 'token']]);
});

t('cycles and inherited names cause no problems', () => {
  const round: Record<string, unknown> = {};
  round.self = round;
  assert.is(redact(round).hidden.length, 1);
  const hostile: unknown = JSON.parse('{"__proto__": {"password": "x"}}');
  assert.is(JSON.stringify(redact(hostile).value), '{"__proto__":{"password":"(hidden)"}}');
  assert.equal(fillIn({ value: { a: '(hidden)' }, hidden: [['a']] }, Object.create({ a: 1 })).missing, [['a']]);
});

t('an undefined item of an array is restored, unless the running array lacks it', () => {
  const config = { list: [1, undefined] };
  assert.equal(fillIn(redact(config), config), { value: config, missing: [] });
  assert.equal(fillIn(redact(config), { list: [1] }).missing, [['list', '1']]);
  assert.equal(fillIn(redact({ token: 'old' }), { token: undefined }).missing, [['token']]);
});

t.run();
