/** A bucket against the quirks of stores, and against credentials that expire. */

import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { Bucket } from '../../../../../../runtime/app/data/continuous-backup/bucket.ts';
import {
  type LocationOptions,
  UnreachableError,
} from '../../../../../../runtime/app/data/continuous-backup/location.ts';
import { failure, MOCK_ENV, MockBucket } from '../../../../../support/mock-bucket.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/data/backup/bucket');

let store: MockBucket;
t.before.each(async () => {
  store = await MockBucket.start();
});
t.after.each(() => store.close());

const open = (credentials: LocationOptions['credentials'] = null): Bucket =>
  new Bucket({ to: 's3://bucket/shop', endpoint: store.endpoint, region: null, env: MOCK_ENV, credentials });
const tokenOf = (sessionToken: string) => ({ accessKeyId: 'role-id', secretAccessKey: 'role-secret', sessionToken });

for (const quote of ['"', '']) {
  t(`a store that wants If-Match as ${quote}tag${quote} takes a current tag, and refuses a stale one`, async () => {
    store.quote = quote;
    await open().checkConditions();
    const first = await open().replaceHead(Buffer.from('1'), null);
    assert.ok(await open().replaceHead(Buffer.from('2'), first));
    assert.is(await open().replaceHead(Buffer.from('3'), first), null);
  });
}

/** Makes every kind of upload to a bucket that wants this checksum. */
async function uploadWith(header: string, algorithm: string): Promise<void> {
  store.intercept = ({ method, headers, body }, serve) => {
    const hasChecksum = headers[header] === crypto.createHash(algorithm).update(body).digest('base64');
    return method !== 'PUT' || hasChecksum ? serve() : failure(400, 'InvalidRequest');
  };
  const bucket = open();
  await bucket.checkWrites();
  await bucket.checkConditions();
  await bucket.put('empty', Buffer.alloc(0));
  await bucket.replaceHead(Buffer.from('1'), null);
  assert.equal([...store.objects.keys()], ['shop/empty', 'shop/head']);
}

t('a bucket with Object Lock gets Content-MD5 with every upload', () => uploadWith('content-md5', 'md5'));

t('it gets another checksum from a Node.js that lacks MD5', async () => {
  const { createHash } = crypto;
  crypto.createHash = (algorithm) => createHash(algorithm === 'md5' ? 'unsupported' : algorithm);
  syncBuiltinESMExports();
  try {
    await uploadWith('x-amz-checksum-sha256', 'sha256');
  } finally {
    crypto.createHash = createHash;
    syncBuiltinESMExports();
  }
});

t('a store that takes one write per second to a key passes the test of conditions, and gets every head', async () => {
  store.gapMsMin = 1000;
  const bucket = open();
  await bucket.checkConditions();
  const first = await bucket.replaceHead(Buffer.from('1'), null);
  const second = await bucket.replaceHead(Buffer.from('2'), first);
  assert.ok(second);
  assert.is(store.objects.get('shop/head')?.body.toString(), '2');
});

t('a conditional write survives a temporary failure, whether or not the store has applied it', async () => {
  const failures = [
    failure(400, 'RequestTimeout'),
    failure(409, 'ConditionalRequestConflict'),
    failure(503, 'SlowDown'),
  ];
  let tag: string | null = null;
  for (const response of failures) {
    for (const isApplied of [false, true]) {
      store.intercept = (_, serve) => {
        store.intercept = (__, next) => next();
        if (isApplied) serve();
        return response;
      };
      tag = await open().replaceHead(Buffer.from(`after ${tag}`), tag);
      assert.is(tag, `"${store.objects.get('shop/head')?.tag}"`);
    }
  }
});

t('versioning is found, also without the permission to ask for it', async () => {
  for (const isAllowed of [true, false]) {
    store.intercept = ({ key }, serve) => (isAllowed || key !== '' ? serve() : failure(403, 'AccessDenied'));
    for (store.isVersioned of [true, false]) assert.is(await open().keepsVersions(), store.isVersioned);
  }
});

t('the provider is asked again when its token has expired or is refused, and errors hide the token', async () => {
  let [asked, valid] = [0, 'token-1'];
  store.intercept = ({ headers: { 'x-amz-security-token': token } }, serve) =>
    token === valid ? serve() : failure(400, `ExpiredToken ${token}`);
  const bucket = open(async () => {
    asked += 1;
    return { ...tokenOf(`token-${asked}`), expiration: new Date(asked === 1 ? 1 : Date.now() + 3_600_000) };
  });
  for (valid of ['token-1', 'token-2', 'token-2', 'token-3']) await bucket.get('a');
  assert.equal([asked, bucket.traffic.requests], [3, 5]);
  valid = 'none';
  await assert.rejects(() => bucket.get('a'), /400 ExpiredToken \(hidden\)$/);
});

t('a provider that fails is an outage, and one that returns no keys is a mistake', async () => {
  await assert.rejects(() => open(() => Promise.reject(new Error('no role'))).get('a'), UnreachableError);
  await assert.rejects(() => open(async () => ({ ...tokenOf(''), accessKeyId: '' })).get('a'), /must return/);
});

t.run();
