/**
 * The entry point of `threadkeeper start`. It starts the threads of a quorum first, and reads the arguments and the configuration while
 * they load. The number of replicas is a guess from the command line and the text of the file. One thread too few costs a few
 * milliseconds, one too many costs a tenth of a second of processor time.
 */

import { existsSync, readFileSync, statSync } from 'node:fs';
import { quorumSize } from '../ensemble/settings.ts';
import { StandbyThreads } from '../ensemble/standby.ts';
import { readStartArguments } from './base/start-arguments.ts';

const REPLICAS_BY_DEFAULT = 3;
/** Further threads start when the configuration is known. */
const EARLY_MAX = 7;
const ZOO_CFG = /\.(cfg|conf|properties)$/;
/** The JSON files among those that are searched for (config/find.ts). */
const JSON_PLACES = ['.threadkeeperrc.json', 'cosmiconfig.json'];
const GLANCE_BYTES_MAX = 1 << 16;

/** @param args  the command line after `start` @returns the exit code */
export async function runStartCommand(args: readonly string[]): Promise<number> {
  const { env } = process;
  const options = readStartArguments(args);
  const ensemble = glanceAt(options?.files ?? []);
  const storage = isInMemory(args, env, ensemble) ? 'memory' : 'files';
  const replicas = guessReplicas(args, env, ensemble);
  const threads = new StandbyThreads({ count: replicas === 0 ? 0 : quorumSize(replicas), storage });
  try {
    if (options === null) {
      const { runProgram } = await import('./program.ts');
      return await runProgram(process.argv, threads);
    }
    const { runStart } = await import('./start.ts');
    return await runStart(options, threads);
  } finally {
    // Unused threads must end first: Node.js may abort if the process exits while they load.
    await threads.close();
  }
}

/** The simple settings of the ensemble in a JSON file, without parsing it; empty without such a file. */
function glanceAt(files: readonly string[]): string {
  const path = (files.length > 0 ? files : JSON_PLACES).find((place) => place.endsWith('.json') && existsSync(place));
  if (path === undefined) return '';
  try {
    // Do not read a pipe, because its content could not be read again.
    const { size } = statSync(path);
    return size > 0 && size <= GLANCE_BYTES_MAX ? simpleSettingsIn(readFileSync(path, 'utf8')) : '';
  } catch {
    // The error is reported when the configuration is read.
    return '';
  }
}

/** Exported for its test. */
export function simpleSettingsIn(json: string): string {
  return /"ensemble"\s*:\s*\{([^{}]*)/.exec(json)?.[1] ?? '';
}

/** Exported for its test. @param ensemble  see `simpleSettingsIn` */
export function guessReplicas(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
  ensemble = '',
): number {
  if (args.includes('--help') || args.includes('-h')) return 0;
  if (args.some((arg) => /^--connect(=|$)/.test(arg)) || env.THREADKEEPER_CONNECT !== undefined) return 0;
  if (/"connect"\s*:/.test(ensemble)) return 0;
  const flag = args.find((arg) => arg.startsWith('--replicas='))?.slice('--replicas='.length);
  const given = Number(
    flag ??
      (args.includes('--replicas') ? args[args.indexOf('--replicas') + 1] : env.THREADKEEPER_REPLICAS) ??
      /"replicas"\s*:\s*(\d+)/.exec(ensemble)?.[1],
  );
  if (Number.isSafeInteger(given) && given > 0) return Math.min(given, EARLY_MAX);
  // Usually each zoo.cfg is one server.
  const zooFiles = args.filter((arg) => ZOO_CFG.test(arg)).length;
  return zooFiles === 0 ? REPLICAS_BY_DEFAULT : Math.min(zooFiles, EARLY_MAX);
}

function isInMemory(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
  ensemble: string,
): boolean {
  return (
    args.includes('--in-memory') || env.THREADKEEPER_IN_MEMORY === 'true' || /"inMemory"\s*:\s*true/.test(ensemble)
  );
}
