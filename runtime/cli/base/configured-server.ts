/** The ensemble and the processes that commands ask by default: those of the configuration in the working directory. */

import { ConfigError } from '../../../core/kit/errors.ts';
import { CARRIED_SERVER } from '../../app/calls/coordination/carrier.ts';
import { projectOf } from '../../app/config/build-output.ts';
import { clientOptionsOf } from '../../app/config/client-options.ts';
import { inspectConfig, type LoadedConfig } from '../../app/config/load.ts';
import { useOfDirectories } from '../../app/data/directory/data-directories.ts';
import { isOfApp } from '../../app/data/directory/handler-list.ts';
import type { ClientOptions } from '../../client/options.ts';
import { CLIENT_PORT, ENSEMBLE_DEFAULTS, type EnsembleConfig } from '../../ensemble/settings.ts';
import type { ProcessName } from '../../kit/admin/admin-protocol.ts';
import { isRunning, listSockets, mayMean } from '../../kit/admin/admin-sockets.ts';

/** Servers listen on these, but clients cannot connect to them. */
const WILDCARDS: readonly string[] = ['0.0.0.0', '::'];

export interface Server {
  /** For `connect` of the client. */
  readonly connectString: string;
  /** TLS and authentication for an external ensemble. */
  readonly options: ClientOptions;
}

/**
 * The first replica, the ensemble in `connect`, or the process itself if it has no port. Without a readable configuration or a fixed
 * port: localhost and the default port.
 */
export async function configuredServer(): Promise<Server> {
  const loaded = await configured();
  const ensemble = loaded?.config.ensemble;
  const name = processIn(loaded);
  if (typeof name === 'object' && ('dataDir' in name || 'project' in name)) {
    const { appTransport } = await import('./app-transport.ts');
    return { connectString: CARRIED_SERVER, options: { openTransport: appTransport(name) } };
  }
  if (ensemble?.connect != null) {
    return { connectString: ensemble.connect, options: await clientOptionsOf(ensemble) };
  }
  const [first] = ensemble?.servers ?? [];
  const { host = ENSEMBLE_DEFAULTS.host, clientPort = 0 } = first ?? {};
  const isLocal = host === ENSEMBLE_DEFAULTS.host || WILDCARDS.includes(host) || clientPort === 0;
  return {
    connectString: `${isLocal ? 'localhost' : host}:${clientPort || CLIENT_PORT}`,
    options: {},
  };
}

/** The process that a start here would be. */
export async function configuredProcess(): Promise<ProcessName> {
  return processIn(await configured());
}

function processIn(loaded: LoadedConfig | null): ProcessName {
  if (loaded === null) return processOf(null);
  const name = appOf(loaded) ?? processOf(loaded.config.ensemble);
  // Nothing shows that the user has a port: an app may be starting here, or may never have started.
  const isGuess = typeof name === 'object' && 'port' in name && loaded.origins['ensemble.clientPort'] === 'default';
  return isGuess && name.port === CLIENT_PORT ? { ...name, appFolder: projectOf(process.cwd()) } : name;
}

/** An app has no port unless one is set, and its code may name a data directory that no file does. Null: there is no such app. */
export function appOf({ config: { ensemble }, origins }: LoadedConfig): ProcessName | null {
  const isSet = (key: string): boolean => origins[`ensemble.${key}`] !== 'default';
  if (ensemble.connect !== null || (isSet('clientPort') && ensemble.clientPort !== null)) return null;
  const { dataDir } = ensemble;
  const names = isSet('dataDir') ? [{ dataDir }] : [{ dataDir }, { project: projectOf(process.cwd()) }];
  // For a stopped app too: the process on the default port is another one.
  return names.find(hasProcess) ?? (isOfApp(dataDir) && useOfDirectories(ensemble) === null ? { dataDir } : null);
}

function hasProcess(name: ProcessName): boolean {
  try {
    return listSockets().some((socket) => isRunning(socket) && mayMean(name, socket));
  } catch {
    return false; // connecting reports it
  }
}

export function processOf(ensemble: EnsembleConfig | null): ProcessName {
  if (ensemble?.connect != null) return { connect: ensemble.connect };
  if (ensemble?.servers[0]?.clientPort === null) return { dataDir: ensemble.dataDir };
  const { host = ENSEMBLE_DEFAULTS.host, clientPort = 0 } = ensemble?.servers[0] ?? {};
  return { port: clientPort || CLIENT_PORT, host };
}

/** Other problems of the file, such as a variable that this shell lacks, must not send a command to the default port. */
async function configured(): Promise<LoadedConfig | null> {
  try {
    return (await inspectConfig({ cwd: process.cwd(), env: process.env })).loaded;
  } catch (error) {
    // An ensemble may be running anyway, and `start` and `config lint` report the errors.
    if (error instanceof ConfigError) return null;
    throw error;
  }
}
