/**
 * Completes the settings of an ensemble from flags, environment, file and defaults, in this order of precedence. Makes paths absolute
 * and lists all replicas.
 */

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { complete, type Written } from '../../../core/kit/fields.ts';
import { readMyId } from '../../ensemble/replicas.ts';
import {
  ENSEMBLE_DEFAULTS,
  ENSEMBLE_SETTINGS,
  type EnsembleConfig,
  portAt,
  type ServerConfig,
  type ServerValues,
  UI_SETTINGS,
  type UiSettings,
} from '../../ensemble/settings.ts';
import { variableOf } from './environment.ts';

/** The checked settings of one source. */
export type EnsembleValues = Written<typeof ENSEMBLE_SETTINGS>;

export interface Layers {
  readonly file: EnsembleValues;
  readonly environment: EnsembleValues;
  readonly flags: EnsembleValues;
  /** The file is a zoo.cfg, whose relative paths start in the working directory. */
  readonly isZoo: boolean;
  /** Where relative paths in the file start. */
  readonly directory: string;
  /** Where relative paths in flags and variables start. */
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** Default bounds of session timeouts, as in ZooKeeper. */
const SESSION_TICKS = { min: 2, max: 20 } as const;

export function completeEnsemble({ file, environment, flags, isZoo, directory, cwd, env }: Layers): EnsembleConfig {
  const typed = { ...environment, ...flags };
  const given = { ...file, ...typed };
  const counted = given.servers === undefined ? {} : { replicas: given.servers.length };
  // With an external ensemble, this process has no replicas.
  const standard = { ...ENSEMBLE_DEFAULTS, ...((given.connect ?? null) === null ? {} : { replicas: 0 }) };
  const merged = { ...standard, ...counted, ...given };
  const absolute = (key: string, path: string): string => {
    const start = key in typed || isZoo ? cwd : directory;
    const written = key in flags || !(key in environment) || key === 'backup' ? path : (env[variableOf(key)] ?? path);
    // A directory with exactly this name may already exist, even one called `~`.
    const literal = resolve(start, written);
    return existsSync(literal) || (isZoo && !(key in typed)) ? literal : resolve(start, withHome(path));
  };
  const paths = Object.entries(merged).flatMap(([key, value]) => {
    const { isPath = false } = ENSEMBLE_SETTINGS[key as keyof EnsembleValues];
    return isPath && typeof value === 'string' ? [[key, absolute(key, value)]] : [];
  });
  const placed = { ...merged, ...Object.fromEntries(paths), ui: completeUi([file.ui, environment.ui, flags.ui]) };
  // An invalid one has been reported.
  const backup = merged.backup?.to === undefined ? null : merged.backup;
  return {
    ...placed,
    backup:
      backup === null || backup.to.startsWith('s3://') ? backup : { ...backup, to: absolute('backup', backup.to) },
    servers: completeServers({ ...placed, typed, namesHost: given.host !== undefined, directory }, given.servers),
    minSessionTimeoutMs: given.minSessionTimeoutMs ?? SESSION_TICKS.min * merged.tickTimeMs,
    maxSessionTimeoutMs: given.maxSessionTimeoutMs ?? SESSION_TICKS.max * merged.tickTimeMs,
  };
}

/** Key by key, so that `--ui-port` leaves the rest as the file has it. */
function completeUi(layers: readonly EnsembleValues['ui'][]): UiSettings | null {
  const given = layers.filter((layer) => layer !== undefined);
  const isOff = given.length === 0 || given.at(-1) === null;
  return isOff ? null : complete(UI_SETTINGS, Object.assign({}, ...given));
}

/** Replaces `~`, as a shell does. */
function withHome(path: string): string {
  return /^~(\/|$)/.test(path) ? join(homedir(), path.slice(1)) : path;
}

interface Rules
  extends Pick<EnsembleConfig, 'replicas' | 'clientPort' | 'host' | 'dataDir' | 'dataLogDir' | 'inMemory'> {
  /** Flags and variables, which override the list. */
  readonly typed: EnsembleValues;
  /** Whether `host` was set anywhere. */
  readonly namesHost: boolean;
  /** Where relative paths in the list start. */
  readonly directory: string;
}

/** These mean all interfaces, so they cannot be advertised to clients. */
const EVERY_INTERFACE: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

/** Completes the list of servers from the other settings. */
function completeServers(rules: Rules, listed: readonly ServerValues[] | undefined): ServerConfig[] {
  const given = listed ?? Array.from({ length: rules.replicas }, (_, index) => ({ id: index + 1 }));
  return given.map((server, index) => completeServer(server, index, rules)).sort((a, b) => a.id - b.id);
}

function completeServer(server: ServerValues, index: number, rules: Rules): ServerConfig {
  const { typed, directory } = rules;
  const own: ServerValues = Object.fromEntries(Object.entries(server).filter(([key]) => !(key in typed)));
  const isSingle = rules.replicas === 1;
  const known = server.id ?? index + 1;
  // A single server takes its number from its data directory.
  const id = isSingle && server.dataDir === undefined && !rules.inMemory ? (readMyId(rules.dataDir) ?? known) : known;
  const folder = (root: string): string => (isSingle ? root : join(root, String(id)));
  const host = own.host ?? rules.host;
  const isNamed = (rules.namesHost || own.host !== undefined) && !EVERY_INTERFACE.has(host);
  // Logs go to the common directory, unless the server has its own.
  const ruledLogs = rules.dataLogDir === null || own.dataDir !== undefined ? null : folder(rules.dataLogDir);
  const logs = own.dataLogDir === undefined ? ruledLogs : own.dataLogDir;
  return {
    id,
    role: server.role ?? 'participant',
    host,
    ...((server.advertised ?? isNamed) ? { advertised: true } : {}),
    clientPort: own.clientPort === undefined ? portAt(rules.clientPort, index) : own.clientPort,
    dataDir: own.dataDir === undefined ? folder(rules.dataDir) : resolve(directory, own.dataDir),
    dataLogDir: logs === null ? null : resolve(directory, logs),
    ...(own.secureClientPort === undefined ? {} : { secureClientPort: own.secureClientPort }),
  };
}
