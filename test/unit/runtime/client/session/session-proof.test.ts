import { SessionProof } from '../../../../../runtime/client/session/session-proof.ts';
import { assert, suite } from '../../../../support/suite.ts';

const TIMEOUT_MS = 1000;
const t = suite('client/session proof');

t('an answer proves that the session lived when its request was sent, not when the answer is read', () => {
  const proof = new SessionProof();
  assert.is(proof.confirmedMs, Number.NEGATIVE_INFINITY);
  proof.onAttached(100);
  proof.onSent(1, 200);
  proof.onSent(2, 250);
  assert.is(proof.confirmedMs, 100);
  proof.onReply(1, TIMEOUT_MS);
  assert.is(proof.confirmedMs, 200);
});

t('one request is followed at a time: the next is one that is sent after its answer', () => {
  const proof = new SessionProof();
  proof.onAttached(100);
  proof.onSent(1, 200);
  proof.onSent(2, 250);
  proof.onReply(1, TIMEOUT_MS);
  proof.onReply(2, TIMEOUT_MS);
  assert.is(proof.confirmedMs, 200);
  proof.onSent(3, 300);
  proof.onReply(3, TIMEOUT_MS);
  assert.is(proof.confirmedMs, 300);
});

t('what was sent before the connection was lost proves nothing any more', () => {
  const proof = new SessionProof();
  proof.onAttached(100);
  proof.onSent(-2, 200);
  proof.onDown();
  proof.onReply(-2, TIMEOUT_MS);
  assert.is(proof.confirmedMs, 100);
  proof.onAttached(400);
  proof.onSent(-2, 500);
  proof.onReply(-2, TIMEOUT_MS);
  assert.is(proof.confirmedMs, 500);
});

t('an answer behind a standstill proves nothing until the session has a new connection', () => {
  const proof = new SessionProof();
  proof.onAttached(100);
  proof.onSent(1, 100 + 667);
  assert.is(proof.onReply(1, TIMEOUT_MS), false);
  assert.is(proof.confirmedMs, 100);
  proof.onAttached(800);
  proof.onSent(2, 800 + 666);
  assert.is(proof.onReply(2, TIMEOUT_MS), true);
  assert.is(proof.confirmedMs, 1466);
});

t.run();
