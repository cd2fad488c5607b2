/** SASL PLAIN and SCRAM, the server's side, against the examples of their RFCs. */

import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import { SaslError } from '../../../../../../core/ensemble/auth/digest-md5.ts';
import {
  readPlainLogin,
  type ScramDigest,
  ScramExchange,
  scramKeys,
} from '../../../../../../core/events/kafka/connection/sasl.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('kafka/sasl');

const digest: ScramDigest = {
  hash: (bytes) => createHash('sha256').update(bytes).digest(),
  hmac: (key, bytes) => createHmac('sha256', key).update(bytes).digest(),
};
const salt = Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64');
const iterations = 4096;
const keys = scramKeys(pbkdf2Sync('pencil', salt, iterations, 32, 'sha256'), { salt, iterations }, digest);
const NONCE = '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0';
const FIRST = 'n,,n=user,r=rOprNGfwEbeRWgbNEkqO';
const LAST = `c=biws,r=rOprNGfwEbeRWgbNEkqO${NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`;

function begin(first = FIRST): { readonly exchange: ScramExchange; readonly challenge: string } {
  const exchange = new ScramExchange(Buffer.from(first));
  return { exchange, challenge: exchange.challenge(keys, NONCE).toString() };
}

t('the exchange of RFC 7677 is answered as there', () => {
  const { exchange, challenge } = begin();
  assert.is(exchange.user, 'user');
  assert.is(challenge, `r=rOprNGfwEbeRWgbNEkqO${NONCE},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`);
  assert.is(exchange.finish(Buffer.from(LAST), digest).toString(), 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=');
});

t('a wrong proof, another nonce and another header are refused', () => {
  for (const last of [
    LAST.replace('p=dH', 'p=dI'),
    LAST.replace('p=dHzb', 'p='),
    LAST.replace('r=rO', 'r=rP'),
    LAST.replace('biws', 'eSws'),
    'c=biws,p=dHzb',
    `c=biws,${'r=,'.repeat(2000)}p=dHzb`,
  ]) {
    assert.throws(() => begin().exchange.finish(Buffer.from(last), digest), SaslError);
  }
});

t('older clients of librdkafka, which repeat their nonce, are let in', () => {
  const { exchange, challenge } = begin();
  const withoutProof = `c=biws,r=rOprNGfwEbeRWgbNEkqOrOprNGfwEbeRWgbNEkqO${NONCE}`;
  const signature = digest.hmac(keys.storedKey, Buffer.from(`${FIRST.slice(3)},${challenge},${withoutProof}`));
  const clientKey = digest.hmac(pbkdf2Sync('pencil', salt, iterations, 32, 'sha256'), Buffer.from('Client Key'));
  const proof = Buffer.from(clientKey.map((byte, index) => byte ^ (signature[index] ?? 0))).toString('base64');
  assert.match(exchange.finish(Buffer.from(`${withoutProof},p=${proof}`), digest).toString(), /^v=/);
});

t('names are unescaped; clients that act for others or want channel binding are refused', () => {
  assert.is(begin('n,,n=a=2Cb=3Dc,r=x').exchange.user, 'a,b=c');
  assert.is(begin('n,a=ann,n=ann,r=x,ext=1').exchange.user, 'ann');
  for (const first of ['n,a=bob,n=ann,r=x', 'p=tls-unique,,n=ann,r=x', 'n,,n=a=b,r=x', 'n,,n=,r=x', 'n,,n=ann', '']) {
    assert.throws(() => begin(first), SaslError);
  }
});

t('PLAIN has a user and a password; the authorization is empty or the user', () => {
  assert.equal(readPlainLogin(Buffer.from('\0ann\0p w')), { user: 'ann', password: 'p w' });
  assert.equal(readPlainLogin(Buffer.from('ann\0ann\0')), { user: 'ann', password: '' });
  for (const message of ['', 'ann', 'bob\0ann\0pw', '\0\0pw', '\0ann\0pw\0', `\0ann\0${'x'.repeat(5000)}`]) {
    assert.throws(() => readPlainLogin(Buffer.from(message)), SaslError);
  }
});

t.run();
