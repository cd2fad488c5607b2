/**
 * Reads simple and correct arguments of `threadkeeper start` without commander, which takes longer to load than the configuration takes
 * to read. All other arguments go to commander (start-options.ts), which reports mistakes.
 */

import { LOG_FORMATS, type LogFormat } from '../../kit/logger.ts';

/** undefined: not given; then the environment, the file and the defaults decide. */
export interface StartOptions {
  /** An rc file, a zoo.cfg, or the zoo.cfg of each server; empty: search for the configuration. */
  readonly files: readonly string[];
  /** The servers of an external ensemble. If set, this process has no replicas. */
  readonly connect: string | undefined;
  readonly replicas: number | undefined;
  /** Port of the first replica; replica i listens on this + i - 1. */
  readonly clientPort: number | undefined;
  readonly dataDir: string | undefined;
  readonly inMemory: boolean | undefined;
  /** HTTP port of the first replica; the others are numbered like `clientPort`. */
  readonly adminPort: number | undefined;
  /** For Kafka clients; numbered like `clientPort`. */
  readonly kafkaPort: number | undefined;
  /** The schema registry's port. */
  readonly registryPort: number | undefined;
  /** The web page's port. */
  readonly uiPort: number | undefined;
  readonly logFormat: LogFormat | undefined;
  readonly pipelines: boolean;
  /** Apply the configuration again when its files change. */
  readonly watch: boolean;
  /** If the data directory is in use, wait and take it over. */
  readonly join: boolean;
}

/** The options of a command line without any. */
export const NOT_GIVEN: Omit<StartOptions, 'files'> = Object.freeze({
  connect: undefined,
  replicas: undefined,
  clientPort: undefined,
  dataDir: undefined,
  inMemory: undefined,
  adminPort: undefined,
  kafkaPort: undefined,
  registryPort: undefined,
  uiPort: undefined,
  logFormat: undefined,
  pipelines: true,
  watch: false,
  join: false,
});

const PORT_MAX = 65_535;

/** Flags with a whole number, and its bounds. */
export const NUMBER_FLAGS = Object.freeze({
  '--replicas': { key: 'replicas', min: 1, max: 15 },
  '--client-port': { key: 'clientPort', min: 0, max: PORT_MAX },
  '--admin-port': { key: 'adminPort', min: 0, max: PORT_MAX },
  '--kafka-port': { key: 'kafkaPort', min: 0, max: PORT_MAX },
  '--registry-port': { key: 'registryPort', min: 0, max: PORT_MAX },
  '--ui-port': { key: 'uiPort', min: 0, max: PORT_MAX },
} as const);

/** Flags with any text as their value. */
const TEXT_FLAGS: Readonly<Record<string, 'connect' | 'dataDir' | undefined>> = Object.freeze({
  '--connect': 'connect',
  '--data-dir': 'dataDir',
});

type Values = { -readonly [Key in keyof StartOptions]: StartOptions[Key] };

/** @returns null if commander has to read the arguments: wrong or unusual ones, and --help */
export function readStartArguments(args: readonly string[]): StartOptions | null {
  const files: string[] = [];
  const values: Values = { ...NOT_GIVEN, files };
  const waiting = [...args];
  for (let arg = waiting.shift(); arg !== undefined; arg = waiting.shift()) {
    if (arg === '--in-memory') values.inMemory = true;
    else if (arg === '--no-pipelines') values.pipelines = false;
    else if (arg === '--watch') values.watch = true;
    else if (arg === '--join') values.join = true;
    else if (!arg.startsWith('-')) files.push(arg);
    else if (!takeValue(values, arg, waiting.shift())) return null;
  }
  return values;
}

function takeValue(values: Values, flag: string, text: string | undefined): boolean {
  if (text === undefined || text === '' || text.startsWith('-')) return false;
  const key = TEXT_FLAGS[flag];
  if (key !== undefined) {
    values[key] = text;
    return true;
  }
  if (flag === '--log-format') {
    values.logFormat = LOG_FORMATS.find((format) => format === text);
    return values.logFormat !== undefined;
  }
  const known = Object.entries(NUMBER_FLAGS).find(([name]) => name === flag)?.[1];
  const value = known === undefined ? null : wholeNumberIn(text, known);
  if (known === undefined || value === null) return false;
  values[known.key] = value;
  return true;
}

/** null: the text is not a number within the bounds. */
export function wholeNumberIn(
  text: string,
  { min, max }: { readonly min: number; readonly max: number },
): number | null {
  const value = Number(text);
  return /^\d+$/.test(text) && value >= min && value <= max ? value : null;
}
