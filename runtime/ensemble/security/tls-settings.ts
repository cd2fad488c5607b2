/**
 * Reads and tests the keys and certificates of a TLS port before anything starts. Java's own key stores cannot be read;
 * the error message has the command that converts them.
 */

import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { ConfigError, type ConfigProblem, messageOf } from '../../../core/kit/errors.ts';
import { hasCertificate, type KeyFile, readKeyFile } from './key-file.ts';
import { type SecurityConfig, TLS_PROTOCOLS, type TlsClientAuth } from './security-config.ts';

/** Plain values, because they are sent to the replicas' threads. */
export interface TlsSettings {
  readonly context: Pick<
    SecureContextOptions,
    'key' | 'cert' | 'pfx' | 'passphrase' | 'ca' | 'minVersion' | 'maxVersion'
  >;
  readonly clientAuth: TlsClientAuth;
}

export interface CheckedTlsSettings extends TlsSettings {
  /** Damaged certificates that TLS ignores, for the log. */
  readonly warnings: readonly string[];
}

type FileSetting = 'tlsKeyFile' | 'tlsCertFile' | 'tlsKeyStore' | 'tlsCaFile';

/** OpenSSL 3's message for a key store with a weak cipher, as older versions of Windows and Java create them. */
const OLD_CIPHER = 'Unsupported PKCS12 PFX data';

type Context = TlsSettings['context'];

/** @throws ConfigError that names each file that cannot be used, with its setting */
export function readTlsSettings(config: SecurityConfig): CheckedTlsSettings {
  const { tlsCaFile, tlsClientAuth } = config;
  const warnings: string[] = [];
  const context = {
    ...allOf([
      () => readKey(config),
      () => (tlsCaFile === null || tlsClientAuth === 'none' ? {} : { ca: readAuthorities(tlsCaFile, warnings) }),
    ]),
    ...versionsOf(config),
  };
  return { context, clientAuth: tlsClientAuth, warnings };
}

/**
 * For a process that connects to servers by TLS: a key is needed only where they ask for one. @throws as
 * `readTlsSettings`
 */
export function readClientTls(config: SecurityConfig): Context {
  const { tlsKeyStore, tlsKeyFile, tlsCaFile } = config;
  return {
    ...allOf([
      () => (tlsKeyStore === null && tlsKeyFile === null ? {} : readKey(config)),
      () => (tlsCaFile === null ? {} : { ca: readCertificates('tlsCaFile', tlsCaFile).pem }),
    ]),
    ...versionsOf(config),
  };
}

function versionsOf({ tlsProtocols }: SecurityConfig): Pick<Context, 'minVersion' | 'maxVersion'> {
  const used = TLS_PROTOCOLS.filter((protocol) => tlsProtocols.includes(protocol));
  const minVersion = used[0];
  const maxVersion = used.at(-1);
  return {
    ...(minVersion === undefined ? {} : { minVersion }),
    ...(maxVersion === undefined ? {} : { maxVersion }),
  };
}

/** @throws ConfigError with the problems of all parts */
function allOf(parts: readonly (() => Context)[]): Context {
  const problems: ConfigProblem[] = [];
  const contexts = parts.map((read) => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      problems.push(...error.problems);
      return {};
    }
  });
  if (problems.length > 0) throw new ConfigError(problems);
  return Object.assign({}, ...contexts);
}

function readKey({ tlsKeyStore, tlsKeyFile, tlsCertFile, tlsKeyPassword }: SecurityConfig): Context {
  const password = tlsKeyPassword === null ? {} : { passphrase: tlsKeyPassword };
  if (tlsKeyStore !== null) return tested('tlsKeyStore', tlsKeyStore, { ...readKeyStore(tlsKeyStore), ...password });
  // The configuration was already checked: without a key store it has both files.
  const path = tlsKeyFile ?? '';
  const pair = allOf([
    () => tested('tlsKeyFile', path, { key: readPem('tlsKeyFile', path), ...password }),
    () => ({ cert: readCertificates('tlsCertFile', tlsCertFile ?? '').pem }),
  ]);
  return tested('tlsKeyFile', path, pair);
}

function readKeyStore(path: string): Context {
  const bytes = read('tlsKeyStore', path);
  const file = readKeyFile(bytes);
  if (file.kind === 'pkcs12') return { pfx: bytes };
  if (file.kind === 'pem') return { key: file.text, cert: file.text };
  throw problem('tlsKeyStore', path, { expected: 'a key store in PKCS12 or PEM', found: describe(file, path) });
}

/** TLS silently ignores damaged authorities and then refuses their clients, so we log them. */
function readAuthorities(path: string, warnings: string[]): string {
  const { pem, damages } = readCertificates('tlsCaFile', path);
  warnings.push(...damages.map((damage) => `${path}: ensemble.tlsCaFile: ${damage}; its clients are refused`));
  return pem;
}

/** @throws ConfigError unless at least one certificate can be read */
function readCertificates(setting: 'tlsCertFile' | 'tlsCaFile', path: string) {
  const pem = readPem(setting, path);
  const certificates = pem.split(/(?=-----BEGIN )/).filter(hasCertificate);
  const damages = certificates.flatMap((certificate, index) => damageOf(certificate, index + 1) ?? []);
  if (damages.length === certificates.length) {
    throw problem(setting, path, { expected: 'a certificate in PEM', found: damages[0] ?? 'none in this file' });
  }
  return { pem, damages };
}

function damageOf(certificate: string, number: number): string | null {
  try {
    new X509Certificate(certificate);
    return null;
  } catch (error) {
    return `certificate ${number} is damaged: ${messageOf(error)}`;
  }
}

function readPem(setting: Exclude<FileSetting, 'tlsKeyStore'>, path: string): string {
  const file = readKeyFile(read(setting, path));
  if (file.kind === 'pem') return file.text;
  const part = setting === 'tlsKeyFile' ? '-nocerts' : '-nokeys';
  throw problem(setting, path, { expected: 'a file in PEM', found: describe(file, path, part) });
}

/** @param part  the option of openssl that extracts the needed part of a key store. Default: all of it */
function describe({ kind, ...file }: KeyFile, path: string, part?: '-nocerts' | '-nokeys'): string {
  const extract = (store: string): string => `openssl pkcs12 -in ${store} ${part} -out ${store}.pem`;
  switch (kind) {
    case 'jks': {
      const store = `${path.replace(/\.[^./]*$/, '')}.p12`;
      const convert = `keytool -importkeystore -srckeystore ${path} -destkeystore ${store} -deststoretype PKCS12`;
      return `a Java key store; convert it: ${convert}${part === undefined ? '' : ` && ${extract(store)}`}`;
    }
    case 'pkcs12':
      return `PKCS12; convert it: ${extract(path)}`;
    case 'pkcs7': {
      const form = 'form' in file && file.form === 'der' ? '-inform der ' : '';
      return `certificates in PKCS7; convert it: openssl pkcs7 ${form}-in ${path} -print_certs -out ${path}.pem`;
    }
    case 'pem':
    case 'unknown':
      return 'a file of another kind';
  }
}

function read(setting: FileSetting, path: string): Buffer {
  const expected = 'a file that can be read';
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw problem(setting, path, { expected, found: messageOf(error) });
  }
  if (bytes.length === 0) throw problem(setting, path, { expected, found: 'an empty file' });
  return bytes;
}

/** Lets OpenSSL find a wrong password, or a key that does not match its certificate. */
function tested(setting: FileSetting, path: string, context: Context): Context {
  try {
    createSecureContext(context);
    return context;
  } catch (error) {
    const message = messageOf(error);
    const advice = `an old cipher; convert it: openssl pkcs12 -legacy -in ${path} -nodes -out ${path}.pem`;
    const expected = 'a key, its certificate and, where it has one, its password';
    throw problem(setting, path, { expected, found: message === OLD_CIPHER ? `${message}: ${advice}` : message });
  }
}

function problem(
  setting: FileSetting,
  path: string,
  { expected, found }: { readonly expected: string; readonly found: string },
): ConfigError {
  return new ConfigError([{ origin: path, key: `ensemble.${setting}`, expected, found }]);
}
