/**
 * Reads a zoo.cfg, or one for each server, as settings of `ensemble`: first key by key (key-rules.ts), then the settings that depend on
 * several keys (servers.ts, `takeTogether`). A key without effect gives a warning with line and reason; a wrong value is a problem.
 */

import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Report, readSetting } from '../../../../core/kit/config-problems.ts';
import { isError } from '../../../../core/kit/errors.ts';
import type { Fields } from '../../../../core/kit/fields.ts';
import { nearestName } from '../../../../core/kit/nearest-name.ts';
import { decodeText } from '../../../../core/kit/saved-text.ts';
import { readWords } from '../../../../core/kit/zoo-key.ts';
import { EVERY_WORD, isFourLetterWord } from '../../../ensemble/monitoring.ts';
import { ENSEMBLE_SETTINGS } from '../../../ensemble/settings.ts';
import { type KeyRule, KNOWN_KEYS, ruleOf, ZOOKEEPER_DEFAULTS } from './key-rules.ts';
import { planServers } from './servers.ts';
import { type Findings, type ZooEntry, ZooFile } from './zoo-file.ts';

interface ZooCfg {
  /** Settings of `ensemble`, each checked. */
  readonly values: Readonly<Record<string, unknown>>;
  /** By setting: `path:line (key)`, or `ZooKeeper's default`. */
  readonly origins: Readonly<Record<string, string>>;
  readonly warnings: readonly string[];
}

const SETTINGS: Fields = ENSEMBLE_SETTINGS;
const DEFAULT_ORIGIN = "ZooKeeper's default";

export interface ReadOptions {
  /** Where relative paths start, as in ZooKeeper. */
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Receives the problems. */
  readonly report: Report;
}

/** @param paths  absolute, at least one */
export function readZooCfg(paths: readonly string[], { cwd, env, report }: ReadOptions): ZooCfg {
  const findings: Findings = { problems: report.problems, warnings: [] };
  const files = paths.map((path) => new ZooFile(path, { cwd, env, findings }));
  const settings = new Settings(findings, cwd);
  const [first] = files;
  if (first !== undefined && findings.problems.length === 0) {
    for (const [key, entry] of first.entries) settings.take(first, key, entry);
    settings.takeTogether(first);
    settings.takeServers(files);
    settings.complete();
    for (const other of files.slice(1)) warnOfDifferences(first, other);
  }
  return { values: settings.values, origins: settings.origins, warnings: findings.warnings };
}

class Settings {
  readonly values: Record<string, unknown> = {};
  readonly origins: Record<string, string> = {};
  readonly #findings: Findings;
  readonly #cwd: string;

  constructor(findings: Findings, cwd: string) {
    this.#findings = findings;
    this.#cwd = cwd;
  }

  take(file: ZooFile, key: string, entry: ZooEntry): void {
    const rule = ruleOf(key);
    if (rule === null) {
      const near = nearestName(key, KNOWN_KEYS);
      return file.warn(entry, `is unknown and ignored${near === null ? '' : ` (did you mean ${near}?)`}`);
    }
    switch (rule.type) {
      case 'setting':
        return this.#takeSetting(file, entry, rule);
      case 'fixed':
        if (!rule.values.includes(entry.value)) file.refuse(entry, rule.values.join(' or '));
        return;
      case 'ignored':
        if (!rule.unless?.includes(entry.value)) file.warn(entry, `is ignored: ${rule.reason}`);
        return;
      case 'together':
      case 'granted':
        return;
    }
  }

  takeTogether(file: ZooFile): void {
    const { tickTimeMs } = { ...ZOOKEEPER_DEFAULTS, ...this.values };
    takeTogether(file, {
      tickMs: Number(tickTimeMs),
      cwd: this.#cwd,
      put: (setting, value, entry) => this.#check(setting, value, entry),
    });
  }

  takeServers(files: readonly ZooFile[]): void {
    const plan = planServers(files, this.#cwd);
    const [server] = plan?.servers ?? [];
    if (plan === null || server === undefined) return;
    const origin = (key: string): string => {
      const entry = files[0]?.get(key);
      return entry === undefined ? plan.origin : `${entry.origin} (${key})`;
    };
    this.#put('replicas', plan.servers.length, plan.origin);
    this.#put('servers', plan.servers, plan.origin);
    this.#put('dataDir', plan.dataDir, origin('dataDir'));
    if (plan.dataLogDir !== null) this.#put('dataLogDir', plan.dataLogDir, origin('dataLogDir'));
    this.#put('clientPort', server.clientPort, origin('clientPort'));
    this.#put('host', server.host, origin('clientPortAddress'));
    const secure = files[0]?.port('secureClientPort') ?? null;
    if (secure !== null) this.#check('secureClientPort', secure.port, secure.entry);
  }

  /** Adds ZooKeeper's defaults that differ from ours. */
  complete(): void {
    for (const [setting, value] of Object.entries(ZOOKEEPER_DEFAULTS)) {
      if (!(setting in this.values)) this.#put(setting, value, DEFAULT_ORIGIN);
    }
  }

  #takeSetting(file: ZooFile, entry: ZooEntry, rule: KeyRule & { readonly type: 'setting' }): void {
    const value = rule.read(entry.value);
    if (value === undefined || !this.#check(rule.setting, value, entry)) return;
    const warning = rule.caution?.(value, entry.value) ?? null;
    if (warning !== null) file.warn(entry, `= ${entry.value}: ${warning}`);
    if (rule.isProperty === true && !entry.isProperty) {
      file.warn(entry, 'has an effect here, but ZooKeeper reads it only from the command line of the JVM');
    }
  }

  /** Stores a value if the setting accepts it. Otherwise reports a problem with the entry. */
  #check(setting: string, value: unknown, entry: ZooEntry | null): boolean {
    const field = SETTINGS[setting];
    if (field === undefined) return false;
    const mine: Report = { problems: [], originOf: () => entry?.origin ?? DEFAULT_ORIGIN };
    const found = field.isPath === true && typeof value === 'string' ? resolve(this.#cwd, value) : value;
    const checked = readSetting(field, found, { key: entry?.key ?? setting, report: mine });
    this.#findings.problems.push(...mine.problems);
    if (mine.problems.length > 0) return false;
    this.#put(setting, checked, entry === null ? DEFAULT_ORIGIN : `${entry.origin} (${entry.key})`);
    return true;
  }

  #put(setting: string, value: unknown, origin: string): void {
    this.values[setting] = value;
    this.origins[setting] = origin;
  }
}

/** All replicas of a process share their settings, so the first file wins. */
function warnOfDifferences(first: ZooFile, other: ZooFile): void {
  for (const [key, entry] of other.entries) {
    const rule = ruleOf(key);
    if (rule === null || rule.type !== 'setting' || first.get(key)?.value === entry.value) continue;
    other.warn(
      entry,
      `is ignored: all replicas of a process share their settings, and ${first.path} has another value`,
    );
  }
}

/** Stores the value of one of our settings if its check accepts it. Problems name the entry. */
type Put = (setting: string, value: unknown, entry: ZooEntry | null) => void;

const ADMIN_PORT = 8080;
const METRICS_PORT = 7000;
const RETAIN_MIN = 3;
const PROMETHEUS = 'PrometheusMetricsProvider';
/** ZooKeeper's own authentication providers, which are settings here. */
const OWN_PROVIDERS = /\.(SASL|X509|Digest|IP|Ensemble)AuthenticationProvider$/;

/**
 * Settings that depend on several keys, or have another unit in a zoo.cfg.
 * @param tickMs  the tick time of the configuration
 */
function takeTogether(file: ZooFile, { tickMs, cwd, put }: { tickMs: number; cwd: string; put: Put }): void {
  takeSyncLimit(file, tickMs, put);
  takeAdmin(file, put);
  takeMetrics(file, put);
  takeRetainCount(file, put);
  takePassword(file, cwd, put);
  takeWords(file, put);
  takeUsers(file, put);
  for (const [key, entry] of file.entries) {
    if (!key.startsWith('authProvider.') || OWN_PROVIDERS.test(entry.value)) continue;
    file.warn(entry, `is ignored: ${entry.value} is a Java class`);
  }
}

/** `syncLimit` is our heartbeat timeout in ticks. */
function takeSyncLimit(file: ZooFile, tickMs: number, put: Put): void {
  const entry = file.get('syncLimit');
  if (entry === undefined) return;
  if (/^\d+$/.test(entry.value) && Number(entry.value) >= 1)
    put('heartbeatTimeoutMs', Number(entry.value) * tickMs, entry);
  else file.refuse(entry, 'a whole number of ticks, at least 1');
}

/** As in ZooKeeper, the AdminServer is on by default. */
function takeAdmin(file: ZooFile, put: Put): void {
  const enabled = file.get('admin.enableServer');
  const port = file.port('admin.serverPort');
  if (file.trueFalse('admin.enableServer') === false) put('adminPort', null, enabled ?? null);
  else if (port !== null) put('adminPort', port.port, port.entry);
  else put('adminPort', ADMIN_PORT, null);
}

function takeMetrics(file: ZooFile, put: Put): void {
  const provider = file.get('metricsProvider.className');
  if (provider === undefined) return;
  const port = file.port('metricsProvider.httpPort');
  if (provider.value.endsWith(PROMETHEUS)) put('metricsPort', port?.port ?? METRICS_PORT, port?.entry ?? provider);
  else if (!provider.value.endsWith('.DefaultMetricsProvider')) {
    file.warn(provider, `is ignored: ${provider.value} is a Java class; ${PROMETHEUS} is known`);
  }
}

/** As in ZooKeeper, a number below the minimum is raised, with a warning. */
function takeRetainCount(file: ZooFile, put: Put): void {
  const entry = file.get('autopurge.snapRetainCount');
  if (entry === undefined) return;
  if (!/^-?\d+$/.test(entry.value)) return file.refuse(entry, `a whole number, at least ${RETAIN_MIN}`);
  const count = Number(entry.value);
  if (count < RETAIN_MIN) file.warn(entry, `= ${count}: ${RETAIN_MIN} are kept, the minimum`);
  put('autopurgeSnapRetainCount', Math.max(count, RETAIN_MIN), entry);
}

/** As in ZooKeeper, unknown words are ignored: images for several versions list the words of all. */
function takeWords(file: ZooFile, put: Put): void {
  const entry = file.get('4lw.commands.whitelist');
  if (entry === undefined) return;
  const words = readWords(entry.value);
  const isKnown = (word: string): boolean => word === EVERY_WORD || isFourLetterWord(word);
  const unknown = words.filter((word) => !isKnown(word));
  if (unknown.length > 0) file.warn(entry, `names unknown four-letter words, ${unknown.join(', ')}: ignored`);
  put('fourLetterWords', words.filter(isKnown), entry);
}

/** Without a list of users, ZooKeeper starts and refuses all clients. */
function takeUsers(file: ZooFile, put: Put): void {
  const entry = file.get('sessionRequireClientSASLAuth');
  if (entry?.value.toLowerCase() !== 'true' || file.get('java.security.auth.login.config') !== undefined) return;
  file.warn(entry, 'refuses all clients: java.security.auth.login.config names no file with users');
  put('saslUsers', {}, null);
}

/** The password is the first line of the file, with its spaces. */
function takePassword(file: ZooFile, cwd: string, put: Put): void {
  const entry = file.get('ssl.keyStore.passwordPath');
  if (entry === undefined) return;
  const path = resolve(cwd, entry.value);
  if (!existsSync(path)) return file.refuse(entry, 'a file with a password');
  try {
    put('tlsKeyPassword', decodeText(readFileSync(path)).split(/\r\n?|\n/)[0] ?? '', entry);
  } catch (error) {
    file.complain('ssl.keyStore.passwordPath', 'a file with a password', isError(error) ? error.message : '');
  }
}
