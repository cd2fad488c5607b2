/**
 * Loads the configuration from flags, environment, file and defaults, in this order of precedence, and checks it.
 *
 * The result is a frozen `Config`, with the origin of every ensemble setting. All problems are reported together, each with file, key,
 * and what was expected and found.
 */

import { existsSync } from 'node:fs';
import { dirname, isAbsolute, resolve } from 'node:path';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { shownInProblem } from '../../../core/events/plan/redaction.ts';
import { type Report, readSetting } from '../../../core/kit/config-problems.ts';
import { ConfigError, type ConfigProblem } from '../../../core/kit/errors.ts';
import { written } from '../../../core/kit/fields.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { ENSEMBLE_SETTINGS } from '../../ensemble/settings.ts';
import type { Log } from '../../kit/logger.ts';
import { type Config, FILL_SECRETS } from '../../pipelines/base/config/pipeline-config.ts';
import { checkDataPath, type DataPath } from './build-output.ts';
import { ensembleProblems } from './check-ensemble.ts';
import { completeEnsemble, type EnsembleValues, type Layers } from './complete-ensemble.ts';
import { CONFIGURATION, LIVE_SECTIONS, type Sections } from './configuration.ts';
import { CONFIG_FILE_VARIABLE, commentProblems, readEnvironment, variableOf } from './environment.ts';
import { fileError } from './file-content.ts';
import { type ConfigFile, directoryOf, findConfigFile, readConfigFile } from './find.ts';
import { kindOfFile } from './kind-of-file.ts';
import { completePipelines, completeSchemas, eventLogProblems } from './pipelines.ts';
import { unreadFiles } from './unread-files.ts';
import { fillVariables, type Placeholders, secretFiller } from './variables.ts';

/** Changes the content of an rc file before it is checked. */
export type Adjust = (content: unknown) => unknown;

/** A rollback to code without a pipeline must start, so only an explicit `strict` refuses that. */
const STRICT_BY_DEFAULT = { strict: true, mayLackPipelines: true } as const;

export interface LoadOptions {
  /**
   * The file to read, or a list with each server's zoo.cfg. If omitted or empty, `THREADKEEPER_CONFIG` names the file,
   * or `cwd` is searched.
   */
  readonly file?: string | readonly string[] | undefined;
  /** An inline configuration, instead of a file. Relative paths are resolved against `directory`. */
  readonly inline?: unknown;
  /** For `inline`: the base of relative paths. Default `cwd`. */
  readonly directory?: string;
  /** For `inline`: its name in error messages. Default `the program`. */
  readonly origin?: string;
  /** Ensemble settings from flags, for example `{ replicas: 5 }`. Undefined values are ignored. */
  readonly flags?: Readonly<Record<string, unknown>>;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  /** @internal Is told of a module that takes long to load. Default: the console. */
  readonly log?: Log | undefined;
  /** Adds the handlers and defaults of `defineApp`. */
  readonly adjust?: Adjust | undefined;
}

export interface LoadedConfig {
  readonly config: Config;
  /** The sections other than `ensemble`, as written: no defaults are added, and variables are not expanded. */
  readonly sections: Omit<Sections, '$schema' | 'ensemble'>;
  /** The original form of the strings in `config` that contain variables. */
  readonly placeholders: Placeholders;
  /**
   * Where each value came from: a flag, a variable, a file or `default`. Ensemble settings have keys like
   * `ensemble.clientPort`; other keys name a section.
   */
  readonly origins: Readonly<Record<string, string>>;
  /** One line for each setting that has no effect, reduces security, or is probably a mistake. */
  readonly warnings: readonly string[];
  /** The absolute path of the configuration file, or null. */
  readonly file: string | null;
  /** The base of relative paths in plugins and their options. */
  readonly directory: string;
  /** As in the options. It applies to the files of later reloads too. */
  readonly adjust?: Adjust | undefined;
}

/** @throws ConfigError with all problems at once */
export async function loadConfig(options: LoadOptions): Promise<LoadedConfig> {
  const { loaded, problems } = await inspectConfig(options);
  if (problems.length > 0) throw new ConfigError(problems);
  return loaded;
}

/**
 * For commands that run no pipeline, and so work before the project's packages are installed. A definition that does not load is a warning.
 * @throws ConfigError for any other problem
 */
export async function loadConfigForTool(options: LoadOptions): Promise<LoadedConfig> {
  const { loaded, problems } = await inspectConfig(options);
  if (problems.length === 0) return loaded;
  const { isUnloadedDefinition } = await import('./definitions.ts');
  const error = new ConfigError(problems);
  if (!problems.every(isUnloadedDefinition)) throw error;
  return { ...loaded, warnings: [...loaded.warnings, error.message] };
}

/**
 * Returns all problems, and the configuration with defaults instead of wrong values, so that the rest can be checked too.
 * @throws ConfigError for an unreadable file
 */
export async function inspectConfig(options: LoadOptions): Promise<{
  readonly loaded: LoadedConfig;
  readonly problems: readonly ConfigProblem[];
  readonly dataPaths: readonly DataPath[];
}> {
  const problems: ConfigProblem[] = [];
  const source = await readSource(options, problems);
  const { sections, fileOrigin, directory } = source;
  const { env, cwd } = options;
  const typed = readEnvironment(env, { problems, originOf: () => 'environment' });
  problems.push(...commentProblems(typed, cwd));
  const layers = {
    file: sections.ensemble ?? {},
    environment: layer(typed, problems, variableOf),
    flags: layer(options.flags ?? {}, problems, flagOf),
  };
  const isZoo = source.file !== null && kindOfFile(source.file) === 'zoo.cfg';
  const ensemble = completeEnsemble({ ...layers, isZoo, directory, cwd, env });
  const origins = ensembleOrigins(layers, source);
  problems.push(...ensembleProblems(ensemble, (key) => origins[key] ?? 'default'));
  const flow = completePipelines(sections, fileOrigin, problems);
  if (ensemble.connect !== null) problems.push(...eventLogProblems(flow, fileOrigin));
  const topics = new Set([...flow.pipelines.map(({ topic }) => topic), ...Object.keys(flow.topics)]);
  const schemas = completeSchemas(sections.schemas ?? {}, topics, { origin: fileOrigin, problems });
  const place = { origin: fileOrigin, directory, problems };
  const tables =
    sections.tables &&
    (await (await import('./tables.ts')).completeTables(sections.tables, { ...flow, ensemble, schemas }, place));
  for (const section of LIVE_SECTIONS) {
    origins[section] = sections[section] === undefined ? 'default' : fileOrigin;
  }
  const config = deepFreeze({
    ...(sections.strict === undefined ? STRICT_BY_DEFAULT : { strict: sections.strict }),
    ensemble,
    znodes: sections.znodes ?? {},
    plugins: sections.plugins ?? [],
    ...flow,
    [FILL_SECRETS]: secretFiller(env, source.placeholders),
    schemas,
    ...tables,
    ...(sections.timeline === undefined ? {} : { timeline: { keepMs: sections.timeline.keepMs ?? 0 } }),
  });
  const { $schema: _, ensemble: __, ...others } = source.written;
  const loaded = Object.freeze({
    config,
    sections: deepFreeze(others),
    placeholders: source.placeholders,
    origins: Object.freeze(origins),
    warnings: source.warnings,
    file: source.file,
    directory,
    ...(options.adjust === undefined ? {} : { adjust: options.adjust }),
  });
  return {
    loaded,
    problems,
    dataPaths: dataPathsOf(loaded, { ...layers.file, ...layers.environment, ...layers.flags }),
  };
}

function dataPathsOf({ config: { ensemble }, origins }: LoadedConfig, given: EnsembleValues): readonly DataPath[] {
  if (ensemble.inMemory || ensemble.connect !== null) return [];
  return (['dataDir', 'dataLogDir'] as const).flatMap((key) => {
    const [path, origin = 'default'] = [ensemble[key], origins[`ensemble.${key}`]];
    return path === null ? [] : { key, path, origin, isRelative: !isAbsolute(given[key] ?? '') };
  });
}

/** The configuration for a start, without parts of a zoo.cfg that this machine cannot use. @throws ConfigError with all problems */
export async function loadUsable(options: LoadOptions): Promise<LoadedConfig> {
  const { loaded, problems, dataPaths } = await inspectConfig(options);
  if (problems.length > 0) throw new ConfigError(problems);
  return await usablePart({ ...loaded, warnings: [...loaded.warnings, ...dataPaths.flatMap(checkDataPath)] });
}

/** Replaces parts of a zoo.cfg that this machine cannot use, with warnings. */
export async function usablePart(loaded: LoadedConfig): Promise<LoadedConfig> {
  // An rc file is written for this machine, so its problems stop the start.
  if (loaded.file === null || kindOfFile(loaded.file) !== 'zoo.cfg') return loaded;
  const { usableParts } = await import('./zoo-cfg/usable-parts.ts');
  const { config, warnings } = await usableParts(loaded.config.ensemble);
  return { ...loaded, config: { ...loaded.config, ensemble: config }, warnings: [...loaded.warnings, ...warnings] };
}

/** The flag for an ensemble key: `--client-port` for `clientPort`. */
function flagOf(key: string): string {
  return `--${key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** The checked content of the file, or of `inline`. */
interface CheckedSource extends Pick<LoadedConfig, 'warnings' | 'file' | 'directory' | 'placeholders'> {
  readonly sections: Sections;
  /** The same without the values of variables. */
  readonly written: Sections;
  readonly fileOrigin: string;
  /** Origins by ensemble key, where they are more precise than `fileOrigin`. */
  readonly origins: Readonly<Record<string, string>>;
}

/** A definition is listed by its path or as a plugin. A stored configuration has it as an operator. */
function mayHaveStreams(content: unknown): boolean {
  const { pipelines } = propertiesOf(content);
  const mayBeOne = (entry: unknown): boolean => {
    const { outline, operators } = propertiesOf(entry);
    return typeof entry === 'string' || outline !== undefined || operators !== undefined;
  };
  return Array.isArray(pipelines) && pipelines.some(mayBeOne);
}

async function readSource(options: LoadOptions, problems: ConfigProblem[]): Promise<CheckedSource> {
  const { inline, cwd, env } = options;
  const given = [options.file ?? []].flat();
  const named = (given.length > 0 ? given : [env[CONFIG_FILE_VARIABLE] ?? []].flat()).map((name) => resolve(cwd, name));
  if (inline === undefined && named.some((path) => kindOfFile(path) === 'zoo.cfg'))
    return readZooSource(named, options, problems);
  const file = inline === undefined ? await sourceFile(named, options) : null;
  const isSearched = inline === undefined && named.length === 0;
  if (isSearched) problems.push(...(await unreadFiles(cwd, file)));
  const fileOrigin = inline === undefined ? (file?.path ?? 'default') : (options.origin ?? 'the program');
  const directory = file === null ? (options.directory ?? cwd) : directoryOf(file.path);
  const place = { origin: fileOrigin, directory, env, problems };
  const read = inline ?? file?.content ?? {};
  const found = mayHaveStreams(read)
    ? await (await import('./definitions.ts')).withListedDefinitions(read, place)
    : read;
  const written = options.adjust?.(found) ?? found;
  const { content, placeholders, problems: unfilled, warnings } = fillVariables(written, env);
  const wrong: ConfigProblem[] = [];
  const report = { problems: wrong, originOf: () => fileOrigin };
  const sections = readSetting(CONFIGURATION, content, { key: '', report }) ?? {};
  problems.push(...unfilled.map((problem) => ({ origin: fileOrigin, ...problem })));
  for (const { found, ...problem } of wrong.filter(({ key }) => !unfilled.some((one) => one.key === key))) {
    problems.push({ ...problem, found: found === null ? null : shownInProblem(problem.key, found) });
  }
  return {
    sections,
    written: content === written || wrong.length > 0 ? sections : asWritten(sections, written),
    placeholders,
    fileOrigin,
    origins: {},
    warnings,
    file: file?.path ?? null,
    directory,
  };
}

/** @param written  the content that gave these sections without a problem, before its variables were filled */
function asWritten({ plugins }: Sections, written: unknown): Sections {
  // Short forms of steps stay: these sections are only stored and shown, and parsed again before they run.
  const { plugins: listed = [], ...others } = written as Omit<Sections, 'plugins'> & { plugins?: readonly unknown[] };
  const unfilled = plugins?.map((plugin, index) => {
    const item = listed[index];
    const [use, options]: readonly unknown[] = Array.isArray(item) ? item : [item];
    return { ...plugin, use: typeof use === 'string' ? use : plugin.use, options };
  });
  return unfilled === undefined ? others : { ...others, plugins: unfilled };
}

async function readZooSource(
  paths: readonly string[],
  { cwd, env }: LoadOptions,
  problems: ConfigProblem[],
): Promise<CheckedSource> {
  const [first = cwd] = paths;
  for (const path of paths) {
    if (!existsSync(path)) throw fileError(path, { expected: 'a configuration file', found: 'no such file' });
    if (kindOfFile(path) !== 'zoo.cfg')
      throw fileError(path, { expected: 'a zoo.cfg like the others', found: 'an rc file' });
  }
  // Loaded only for a zoo.cfg.
  const { readZooCfg } = await import('./zoo-cfg/read-zoo-cfg.ts');
  const { values, origins, warnings } = readZooCfg(paths, { cwd, env, report: { problems, originOf: () => first } });
  // Each value was checked by its own setting.
  const sections: Sections = { ensemble: values as EnsembleValues };
  const place = { fileOrigin: first, file: first, directory: dirname(first) };
  return { sections, written: sections, placeholders: new Map(), origins, warnings, ...place };
}

async function sourceFile(files: readonly string[], { cwd, log }: LoadOptions): Promise<ConfigFile | null> {
  const [named, second] = files;
  if (named === undefined) return await findConfigFile(cwd, { log });
  if (second !== undefined) throw fileError(second, { expected: 'one rc file', found: `another beside ${named}` });
  const found = await readConfigFile(named, { log });
  if (found !== null) return found;
  const expected = 'a property "threadkeeper" in this package.json';
  throw new ConfigError([{ origin: named, key: 'threadkeeper', expected, found: 'nothing' }]);
}

/** Checks flags or variables. Problems name the flag or variable. */
function layer(
  values: Readonly<Record<string, unknown>>,
  problems: ConfigProblem[],
  nameOf: (key: string) => string,
): EnsembleValues {
  const report: Report = { problems, originOf: (key) => nameOf(/^ensemble\.(\w+)/.exec(key)?.[1] ?? key) };
  return readSetting(written(ENSEMBLE_SETTINGS), values, { key: 'ensemble', report }) ?? {};
}

function ensembleOrigins(
  { file, environment, flags }: Pick<Layers, 'file' | 'environment' | 'flags'>,
  source: CheckedSource,
): Record<string, string> {
  const originOf = (key: string): string => {
    if (key in flags) return flagOf(key);
    if (key in environment) return variableOf(key);
    return key in file ? (source.origins[key] ?? source.fileOrigin) : 'default';
  };
  return Object.fromEntries(Object.keys(ENSEMBLE_SETTINGS).map((key) => [`ensemble.${key}`, originOf(key)]));
}

/** Skips instances of classes, and objects of a test's sandbox: a program may pass them in options and keep using them. */
function deepFreeze<Value>(value: Value): Value {
  if ((Array.isArray(value) || (isPlain(value) && value instanceof Object)) && !Object.isFrozen(value)) {
    Object.freeze(value);
    for (const inner of Object.values(value)) deepFreeze(inner);
  }
  return value;
}
