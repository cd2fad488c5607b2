/**
 * Reads the file of `-client-configuration`: Java properties with the settings of ZooKeeper's client. These settings work here;
 * one that would change how connections are made, but cannot be met, is an error. As in zkCli all others are ignored, because the
 * file may have settings of other programs.
 *
 *     zookeeper.client.secure=true
 *     zookeeper.ssl.keyStore.location=/etc/zk/client.pem       PEM or PKCS12; with .password or .passwordPath
 *     zookeeper.ssl.trustStore.location=/etc/zk/ca.pem         PEM
 *     zookeeper.ssl.hostnameVerification=true
 *     java.security.auth.login.config=/etc/zk/jaas.conf        SASL DIGEST-MD5, as the user in its section Client
 *     zookeeper.sasl.clientconfig=Client
 *     zookeeper.sasl.client=true
 *
 * For zkCli the login configuration is an option of the JVM. We have no JVM, so it is a property like the others.
 */

import { readFileSync } from 'node:fs';
import { ConfigError, hasCode, messageOf } from '../../../core/kit/errors.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { PropertySyntaxError, parseProperties } from '../../app/config/zoo-cfg/java-properties.ts';
import type { ClientTls } from '../../client/connection/socket-transport.ts';
import type { ClientOptions } from '../../client/options.ts';
import type { SaslCredentials } from '../../client/session/sasl-login.ts';
import { hasCertificate, readJaasSection, readKeyFile } from '../../ensemble/files.ts';

const JAAS_FILE = 'java.security.auth.login.config';

/** @throws ConfigError for an unreadable file, or a setting that cannot be met */
export function readClientConfiguration(file: string): Pick<ClientOptions, 'tls' | 'sasl'> {
  const properties = readProperties(file);
  const settings: Settings = {
    file,
    get: (key) => {
      const value = properties.get(key)?.trim();
      return value === '' ? undefined : value;
    },
  };
  return {
    tls: readSwitch(settings, 'zookeeper.client.secure') === true ? readTls(settings) : undefined,
    sasl: readSasl(settings),
  };
}

interface Settings {
  /** The file that has them. */
  readonly file: string;
  readonly get: (key: string) => string | undefined;
}

/** In upper or lower case, as in Java. Other words are refused: read as false, they would silently switch off TLS. */
function readSwitch({ file, get }: Settings, key: string): boolean | undefined {
  const word = get(key)?.toLowerCase();
  if (word === undefined) return undefined;
  if (word === 'true' || word === 'false') return word === 'true';
  throw refused(file, key, 'true or false', word);
}

/** If a key comes twice, the last one counts. */
function readProperties(file: string): ReadonlyMap<string, string> {
  const text = readText(file, { key: '-client-configuration', origin: file });
  try {
    return new Map(parseProperties(text).map(({ key, value }) => [key, value]));
  } catch (error) {
    if (!(error instanceof PropertySyntaxError)) throw error;
    throw refused(file, `line ${error.line}`, "the syntax of Java's properties", error.message);
  }
}

function readTls(settings: Settings): ClientTls {
  const key = readStore(settings, 'keyStore');
  const ca = readTrusted(settings);
  const checksName = readSwitch(settings, 'zookeeper.ssl.hostnameVerification') !== false;
  return {
    ...(key === null ? {} : key.pem === null ? { pfx: key.bytes } : { key: key.pem, cert: key.pem }),
    ...(key?.password === undefined ? {} : { passphrase: key.password }),
    ...(ca === null ? {} : { ca }),
    ...(checksName ? {} : { checkServerIdentity: () => undefined }),
  };
}

/** The trusted authorities in PEM; null: those that Node.js knows. */
function readTrusted(settings: Settings): string | null {
  const store = readStore(settings, 'trustStore');
  if (store === null) return null;
  const key = 'zookeeper.ssl.trustStore.location';
  if (store.pem === null) {
    throw refused(settings.file, key, 'a file in PEM', 'PKCS12; convert it: openssl pkcs12 -nokeys');
  }
  if (!hasCertificate(store.pem)) throw refused(settings.file, key, 'a certificate in PEM', 'none in this file');
  return store.pem;
}

interface Store {
  readonly bytes: Buffer;
  /** null: the file is PKCS12. */
  readonly pem: string | null;
  readonly password: string | undefined;
}

function readStore({ file, get }: Settings, which: 'keyStore' | 'trustStore'): Store | null {
  const key = `zookeeper.ssl.${which}.location`;
  const location = get(key);
  if (location === undefined) return null;
  const bytes = readFile(location, { key, origin: file });
  const password = readPassword({ file, get }, which);
  // The content decides: the setting for the type and the file's extension may both be missing.
  const found = readKeyFile(bytes);
  if (found.kind === 'pem') return { bytes, pem: found.text, password };
  if (found.kind === 'pkcs12') return { bytes, pem: null, password };
  const expected = 'a file in PEM or PKCS12 (keytool -importkeystore -deststoretype PKCS12 makes one of a JKS)';
  throw refused(file, key, expected, location);
}

function readPassword({ file, get }: Settings, which: string): string | undefined {
  const key = `zookeeper.ssl.${which}.passwordPath`;
  const path = get(key);
  if (path === undefined) return get(`zookeeper.ssl.${which}.password`);
  const password = readText(path, { key, origin: file }).trim();
  if (password === '') throw refused(file, key, 'a password', `an empty file, ${path}`);
  return password;
}

function readSasl({ file, get }: Settings): SaslCredentials | undefined {
  const path = get(JAAS_FILE);
  if (path === undefined || readSwitch({ file, get }, 'zookeeper.sasl.client') === false) return undefined;
  const section = get('zookeeper.sasl.clientconfig') ?? 'Client';
  const options = readLogin(file, path, section);
  const user = options?.get('username');
  const password = options?.get('password');
  if (user !== undefined && password !== undefined) return { user, password };
  throw refused(file, JAAS_FILE, `a section ${section} with username and password, for DIGEST-MD5`, path);
}

function readLogin(file: string, path: string, section: string): ReadonlyMap<string, string> | null {
  const text = readText(path, { key: JAAS_FILE, origin: file });
  try {
    return readJaasSection(text, section);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw refused(path, section, 'a Java login configuration', error.message);
  }
}

interface NamedBy {
  readonly key: string;
  readonly origin: string;
}

function readText(path: string, { key, origin }: NamedBy): string {
  try {
    return decodeText(readFile(path, { key, origin }));
  } catch (error) {
    if (!hasCode(error, 'NOT_TEXT')) throw error;
    throw refused(path, key, 'UTF-8 text', 'another encoding');
  }
}

function readFile(path: string, { key, origin }: NamedBy): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw refused(origin, key, 'a file that can be read', messageOf(error));
  }
}

function refused(origin: string, key: string, expected: string, found: string): ConfigError {
  return new ConfigError([{ origin, key, expected, found }]);
}
