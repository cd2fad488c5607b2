/** Addresses of Kafka as they are typed. */

import { parseKafkaAddress } from '../../../../../runtime/events/move/kafka-address.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/events/move/kafka-address');

t('brokers, a topic, a user and TLS are read', () => {
  const plain = { topic: null, options: { brokers: ['kafka:9092'] } };
  assert.equal(parseKafkaAddress('kafka://kafka:9092'), plain);
  assert.equal(parseKafkaAddress('kafka://kafka:9092/'), plain);
  assert.equal(parseKafkaAddress('kafkas://ada:p%40ss@[::1]:9092,b.example:1/orders.v2?sasl=PLAIN'), {
    topic: 'orders.v2',
    options: {
      brokers: ['[::1]:9092', 'b.example:1'],
      tls: {},
      sasl: { mechanism: 'PLAIN', username: 'ada', password: 'p@ss' },
    },
  });
});

t('a token and certificates are named by absolute paths', () => {
  assert.equal(parseKafkaAddress('kafkas://k:1/t?sasl=OAUTHBEARER&tokenFile=/run/a+b%26c&ca=/ca.pem').options, {
    brokers: ['k:1'],
    tls: { ca: '/ca.pem' },
    sasl: { mechanism: 'OAUTHBEARER', tokenFile: '/run/a+b&c' },
  });
  assert.throws(() => parseKafkaAddress('kafkas://k:1?ca=ca.pem'), /absolute path after ca=/);
  assert.throws(() => parseKafkaAddress('kafka://k:1?ca=/ca.pem'), /expected kafkas:/);
  assert.throws(() => parseKafkaAddress('kafka://k:1?sasl=OAUTHBEARER'), /tokenFile=PATH/);
  assert.throws(() => parseKafkaAddress('kafka://k:1?token=abc'), /not token/);
});

t('anything else is refused with what was expected', () => {
  for (const text of [
    '',
    'kafka:9092',
    'kafka://',
    'kafka://host',
    'kafka://a:1,b',
    'http://a:1',
    'kafka://a:1/x/y',
    'kafka://a:1?x',
  ]) {
    assert.throws(() => parseKafkaAddress(text), /expected kafka:\/\/HOST:PORT/);
  }
});

t.run();
