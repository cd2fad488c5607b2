import { admit, type PageHead, type PageRules } from '../../../../../../runtime/app/api/http/admission.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const access = suite('http/admission');

const OPEN: PageRules = { host: '127.0.0.1', password: null };
const LOCKED: PageRules = { host: '0.0.0.0', password: 'pass:word' };

/** The status of the refusal, or the user name; null: admitted without a name. */
function outcome(head: Partial<PageHead>, rules: PageRules): number | string | null {
  const { headers = {}, ...rest } = head;
  const admission = admit(
    { method: 'GET', isApi: true, ...rest, headers: { host: 'localhost:8088', ...headers } },
    rules,
  );
  return 'refusal' in admission ? admission.refusal.status : admission.user;
}

const basic = (login: string): string => `Basic ${Buffer.from(login).toString('base64')}`;

access('without a password, only names of this machine are served', () => {
  for (const host of ['localhost:8088', 'LOCALHOST', '127.0.0.1:8088', '[::1]:8088'])
    assert.is(outcome({ headers: { host } }, OPEN), null, host);
  for (const host of ['evil.example:8088', 'localhost.evil.example', '', '192.0.2.7:8088'])
    assert.is(outcome({ headers: { host } }, OPEN), 421, host);
});

access('a token may have spaces and accents', () => {
  const rules = { ...LOCKED, password: 'two  cafés open' };
  const sent = [rules.password, Buffer.from(rules.password).toString('latin1'), 'two', `${rules.password} late`];
  assert.equal(
    sent.map((token) => outcome({ headers: { authorization: `Bearer ${token}` } }, rules)),
    [null, null, 401, 401],
  );
});

access('a password is taken from a browser with any user name, and from programs as a token', () => {
  assert.is(outcome({ headers: { authorization: basic('ann:pass:word') } }, LOCKED), 'ann');
  assert.is(outcome({ headers: { authorization: 'Bearer pass:word' } }, LOCKED), null);
  for (const authorization of ['', basic('ann:wrong'), basic('pass:word'), 'Bearer', 'Bearer wrong', 'Digest x'])
    assert.is(outcome({ headers: { authorization } }, LOCKED), 401, authorization);
});

access('requests from other sites are refused, with and without a password', () => {
  const authorization = basic('ann:pass:word');
  for (const headers of [
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site' },
    { origin: 'https://evil.example' },
    { origin: 'http://localhost:9999' },
    { origin: 'null' },
  ]) {
    assert.is(outcome({ headers }, OPEN), 403, JSON.stringify(headers));
    assert.is(outcome({ headers: { ...headers, authorization } }, LOCKED), 403, JSON.stringify(headers));
  }
  assert.is(outcome({ headers: { 'sec-fetch-site': 'same-origin', origin: 'http://localhost:8088' } }, OPEN), null);
});

access('behind a proxy that replaces the host, the own requests of the page are admitted, and no others', () => {
  const own = { 'x-requested-with': 'threadkeeper', origin: 'https://tools.example' };
  const authorization = basic('ann:pass:word');
  assert.is(outcome({ headers: { ...own, authorization } }, LOCKED), 'ann');
  assert.is(outcome({ headers: { ...own, authorization, 'sec-fetch-site': 'cross-site' } }, LOCKED), 403);
  assert.is(outcome({ headers: { ...own, origin: 'http://localhost:9999' } }, OPEN), null);
  assert.is(outcome({ headers: own }, OPEN), 421, 'a public name needs a password');
});

access('a change needs a content type that a form of another site cannot send', () => {
  const change = (type: string) => outcome({ method: 'POST', headers: { 'content-type': type } }, OPEN);
  assert.is(change('application/json'), null);
  assert.is(change('Application/JSON; charset=utf-8'), null);
  for (const type of ['', 'text/plain', 'application/x-www-form-urlencoded', 'application/jsonp'])
    assert.is(change(type), 415, type);
});

access.run();
