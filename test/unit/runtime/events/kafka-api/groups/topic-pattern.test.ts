/** Regular expressions of clients mean what JavaScript's mean, and never take long. */
import { KafkaError } from '../../../../../../core/events/kafka/error-code.ts';
import { topicPattern } from '../../../../../../runtime/events/kafka-api/groups/topic-pattern.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('events/kafka-api/groups/topic-pattern');
const TOPICS = [
  'a',
  'ab',
  'aab',
  'b',
  'orders',
  'orders.eu',
  'orders-eu',
  'Orders_1',
  'x1',
  'x12',
  'x123',
  '-',
  'a.b.c',
];

t('a name matches as a whole, as the same expression does in JavaScript', () => {
  const texts = [
    'a',
    'a*b',
    'a+b?',
    '(a|b)+',
    '[^a]',
    'orders.*',
    'orders[.-]eu',
    'orders\\.eu',
    '\\w+',
    'x\\d{2,}',
    'x\\d{1,2}',
  ];
  texts.push(
    '(?:a|ab)(b|$)',
    '^a$',
    '(?<name>x)\\d{3}',
    '[a-c.]+',
    '[\\d\\w]{2}',
    'a??b',
    '(a*)*',
    '',
    '\\D+',
    '[-a]',
    '.{2}',
    'a||b',
    '(a{2}){0}b',
  );
  for (const text of texts) {
    const matches = topicPattern(text);
    const expected = new RegExp(`^(?:${text})$`);
    for (const topic of TOPICS) assert.is(matches(topic), expected.test(topic), `${text} and ${topic}`);
  }
  assert.ok(topicPattern('\\Qa.b\\E.*')('a.b.c'));
  assert.not.ok(topicPattern('\\Qa.b\\E')('aab'));
});

t('flags, POSIX classes and word boundaries work as in RE2', () => {
  for (const text of ['(?i)ORDERS.*', '[[:alpha:]]+-eu', 'orders\\b.*'])
    assert.ok(topicPattern(text)('orders-eu'), text);
});

t('an expression that stalls others is matched at once', () => {
  assert.not.ok(topicPattern('(a*)*(a|aa)+b')(`${'a'.repeat(240)}c`));
});

t('what is no expression, too large, or not supported is refused, and says where', () => {
  const texts = [
    '(',
    'a)',
    '[a',
    '*',
    'a{2,1}',
    '[b-a]',
    '\\',
    '(?=a)a',
    '(a|b){1000}'.repeat(90),
    '\\pL{1000}'.repeat(100),
    '(?i)[ -\\x{1e942}]',
    '((((a{99}){99}){99}){99})',
    '(){999}{999}{999}',
    '('.repeat(9999),
  ];
  for (const text of texts)
    assert.throws(
      () => topicPattern(text),
      (error: unknown) => error instanceof KafkaError,
      text,
    );
});

t.run();
