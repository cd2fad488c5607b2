import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  isSessionSecretExposed,
  openSessionSecret,
  readSessionSecret,
  SESSION_SECRET_FILE,
} from '../../../../../runtime/ensemble/storage/session-secret.ts';
import { DataDirectoryError } from '../../../../../runtime/kit/files/storage-errors.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const secrets = suite('storage/session-secret');

const NOW = 1_790_000_000_000;
let directory = makeTemporaryDirectory('session-secret');
secrets.before.each(() => {
  directory = makeTemporaryDirectory('session-secret');
});
secrets.after.each(() => directory.remove());

function file(): string {
  return join(directory.path, SESSION_SECRET_FILE);
}

secrets('is created once, and found by every later start', () => {
  assert.is(readSessionSecret(directory.path), null);
  const made = openSessionSecret(directory.path, NOW);
  assert.is(made.key.length, 32);
  const found = openSessionSecret(directory.path, NOW + 1000);
  assert.equal([...found.key], [...made.key]);
  assert.is(found.madeAtMs, NOW);
  assert.equal(readdirSync(directory.path), [SESSION_SECRET_FILE]);
});

secrets('differs from directory to directory', () => {
  const other = makeTemporaryDirectory('session-secret');
  assert.not.equal([...openSessionSecret(directory.path, NOW).key], [...openSessionSecret(other.path, NOW).key]);
  other.remove();
});

secrets('only the owner can read it, and isSessionSecretExposed detects other permissions', () => {
  openSessionSecret(directory.path, NOW);
  assert.is(statSync(file()).mode & 0o777, 0o600);
  assert.not.ok(isSessionSecretExposed(directory.path));
  chmodSync(file(), 0o644);
  assert.ok(isSessionSecretExposed(directory.path));
});

secrets('the temporary file of an interrupted start does no harm', () => {
  writeFileSync(`${file()}.tmp`, '{');
  openSessionSecret(directory.path, NOW);
  assert.equal(readdirSync(directory.path), [SESSION_SECRET_FILE]);
});

secrets('a damaged one is refused with advice, and without showing its content', () => {
  const key = Buffer.from(openSessionSecret(directory.path, NOW).key).toString('hex');
  const whole = readFileSync(file(), 'utf8');
  for (const content of ['', whole.slice(0, -20), whole.replace(key, key.slice(2)), whole.replace('1', '2'), '[]']) {
    writeFileSync(file(), content);
    let refusal: unknown;
    try {
      openSessionSecret(directory.path, NOW);
    } catch (error) {
      refusal = error;
    }
    assert.instance(refusal, DataDirectoryError);
    const message = refusal instanceof Error ? refusal.message : '';
    assert.match(message, /is not a valid session secret: restore it, or remove it/);
    assert.not.match(message, new RegExp(key.slice(0, 8)));
    assert.is(readFileSync(file(), 'utf8'), content, 'the file is unchanged');
  }
});

secrets.run();
