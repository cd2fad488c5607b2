/** If the client configuration asks for TLS, the client uses TLS or fails: it never falls back to a plain connection. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ConfigError } from '../../../../../core/kit/errors.ts';
import { readClientConfiguration } from '../../../../../runtime/cli/shell/client-configuration.ts';
import { makeAuthority } from '../../../../support/certificates.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('cli/shell/client-configuration');

const directory = makeTemporaryDirectory('client-configuration');
t.after(() => directory.remove());

function file(name: string, content: string | Uint8Array): string {
  const path = join(directory.path, name);
  writeFileSync(path, content);
  return path;
}

t('true may be in upper case, and the file may be UTF-16 from Windows PowerShell', () => {
  for (const word of ['true', 'TRUE', 'True ']) {
    assert.ok(readClientConfiguration(file('c.properties', `zookeeper.client.secure=${word}\n`)).tls, word);
  }
  const wide = Buffer.from('\ufeffzookeeper.client.secure=true\r\n', 'utf16le');
  assert.ok(readClientConfiguration(file('wide.properties', wide)).tls);
  assert.is(readClientConfiguration(file('c.properties', 'zookeeper.client.secure=FALSE\n')).tls, undefined);
});

t('a value other than true or false is refused, not taken as a plain connection', () => {
  const read = (): unknown => readClientConfiguration(file('c.properties', 'zookeeper.client.secure=yes\n'));
  assert.match(assert.throws(read, ConfigError).message, 'zookeeper.client.secure: expected true or false');
});

t('a trust store may be indented, but must have a certificate', () => {
  const { key, cert } = makeAuthority();
  const trusting = (name: string, content: string): string =>
    file('c.properties', `zookeeper.client.secure=true\nzookeeper.ssl.trustStore.location=${file(name, content)}\n`);
  assert.is(readClientConfiguration(trusting('indented.pem', cert.replace(/^/gm, '  '))).tls?.ca, cert);
  const read = (): unknown => readClientConfiguration(trusting('key.pem', key));
  assert.match(assert.throws(read, ConfigError).message, 'expected a certificate in PEM, found none in this file');
});

t('a password file may be in UTF-16, but not empty', () => {
  const { key, cert } = makeAuthority();
  const reading = (password: string | Uint8Array): string => {
    const lines = ['client.secure=true', `ssl.keyStore.location=${file('own.pem', key + cert)}`];
    lines.push(`ssl.keyStore.passwordPath=${file('password', password)}`);
    return file('c.properties', lines.map((line) => `zookeeper.${line}\n`).join(''));
  };
  const wide = Buffer.from('\ufeffsecret \r\n', 'utf16le');
  assert.is(readClientConfiguration(reading(wide)).tls?.passphrase, 'secret');
  const read = (): unknown => readClientConfiguration(reading('\r\n'));
  assert.match(assert.throws(read, ConfigError).message, 'passwordPath: expected a password, found an empty file');
});

t.run();
