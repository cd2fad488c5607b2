/**
 * `threadkeeper config lint [FILE] [--json]`: prints everything in a configuration that `start` would refuse, and warnings. It changes
 * nothing; `doctor` checks ports and directories.
 *
 * Exit code 0 without errors, 2 for errors in the configuration, 4 if only plugins fail.
 */

import { judge, type Mismatch, textOfMismatch } from '../../../core/events/plan/mismatches.ts';
import { definedSteps } from '../../../core/events/plan/outline.ts';
import { ConfigError, messageOf } from '../../../core/kit/errors.ts';
import { exposuresOf } from '../../app/config/access/exposure.ts';
import { clientOptionsOf } from '../../app/config/client-options.ts';
import { kindOfFile } from '../../app/config/kind-of-file.ts';
import { inspectConfig, type LoadedConfig, usablePart } from '../../app/config/load.ts';
import { withPlaceholders } from '../../app/config/variables.ts';
import { partitionProblems } from '../../app/services/catalog/partition-counts.ts';
import { type CommandOptions, commandOptions } from '../../app/start/define-app/app-config.ts';
import { readSecurity } from '../../ensemble/settings.ts';
import { systemClock } from '../../events/shared/seams.ts';
import { type Finding, lintPipelines, problemFinding } from '../../pipelines/base/config/lint.ts';
import { ExitCode } from '../base/exit-code.ts';
import { namedProcess, type ProcessFlags } from '../base/stopped-process.ts';
import { compareConfig } from './compare.ts';

/** A plugin's name, as opposed to a path or a URL. */
const PLUGIN_NAME = /^[\w-]+$/;
const UNKNOWN_PLUGINS =
  'no app has started here, so the plugins of defineApp({ plugins }) are unknown. If the file names one of them, start the app once, or name the file of that plugin instead';

interface LintFlags extends ProcessFlags {
  readonly json: boolean;
}

interface Linted {
  readonly file: string | null;
  readonly findings: readonly Finding[];
  /** Of each pipeline from `definePipeline`. */
  readonly steps?: readonly (readonly [pipeline: string, steps: readonly string[]])[];
}

/** @param files  empty: search for the configuration, as `start` does */
export async function lintConfig(files: readonly string[], flags: LintFlags): Promise<ExitCode> {
  const { json } = flags;
  const { file, findings, steps = [] } = await lint(files, flags);
  const errors = findings.filter(({ level }) => level === 'error');
  const warnings = findings.filter(({ level }) => level === 'warning');
  if (json)
    console.log(
      JSON.stringify(
        {
          file,
          errors,
          warnings,
          ...(steps.length > 0 && { steps: Object.fromEntries(steps) }),
        },
        null,
        2,
      ),
    );
  else
    console.log(
      [...errors, ...warnings]
        .map(format)
        .concat(steps.map(([name, own]) => `steps    ${name}: ${own.join(' → ')}`))
        .concat(summary(file, errors.length, warnings.length))
        .join('\n'),
    );
  if (errors.length === 0) return ExitCode.ok;
  return errors.every(({ code }) => code === 'plugin') ? ExitCode.pluginFailed : ExitCode.usage;
}

async function lint(files: readonly string[], flags: ProcessFlags): Promise<Linted> {
  let inspected: Awaited<ReturnType<typeof inspectConfig>>;
  let options: CommandOptions;
  try {
    options = await commandOptions(files);
    inspected = await inspectConfig(options);
  } catch (error) {
    return { file: files[0] ?? null, findings: findingsOf(error) };
  }
  const { loaded, problems } = inspected;
  const { assumed } = options;
  const { config, file, directory, warnings } = await usablePart(loaded);
  const origin = file ?? 'default';
  const fileWarnings = warnings.map((message): Finding => {
    return { level: 'warning', code: 'zoo-cfg', origin, key: null, message };
  });
  const { ensemble } = config;
  const exposures = exposuresOf(ensemble).map((found): Finding => {
    return { level: 'warning', code: 'open-access', origin, ...found };
  });
  const reading = ensemble.connect === null ? readSecurity(ensemble) : clientOptionsOf(ensemble);
  const unreadable = await reading.then(() => [], findingsOf);
  // A setting with a problem already has one finding.
  const security = unreadable.filter((finding) => !problems.some(({ key }) => key === finding.key));
  // Plugins log to stderr, because stdout is for the findings.
  const log = { info: (text: string) => console.error(text), warn: (text: string) => console.error(text) };
  const seams = { clock: systemClock, random: Math.random, log };
  const written = withPlaceholders(config, loaded.placeholders);
  const linted = await lintPipelines({ config, written, problems, origin, directory, seams });
  const expressions = await expressionFindings(config, origin);
  // With errors, some pipelines could only seem to be missing.
  const isComparable = problems.length === 0 && (file === null || kindOfFile(file) !== 'zoo.cfg');
  const stored =
    assumed.length > 0 ? [assumedFinding(origin, assumed)] : isComparable ? await storedFindings(loaded, flags) : [];
  const hints: readonly Finding[] = mayNameAppPlugin(options, loaded, linted)
    ? [{ level: 'warning', code: 'unknown-app', origin, key: null, message: UNKNOWN_PLUGINS }]
    : [];
  return {
    file,
    findings: [...security, ...linted, ...expressions, ...stored, ...exposures, ...fileWarnings, ...hints],
    steps: config.pipelines.flatMap((one) => {
      const steps = definedSteps(one) ?? [];
      return steps.length === 0 ? [] : [[one.name, steps] as const];
    }),
  };
}

async function expressionFindings({ tables }: LoadedConfig['config'], origin: string): Promise<readonly Finding[]> {
  if (tables === undefined) return [];
  const { checkExpressions } = await import('../../tables/computed-columns.ts');
  try {
    checkExpressions(tables, origin);
    return [];
  } catch (error) {
    return findingsOf(error);
  }
}

/** Until an app has started here, nothing shows whether the file is an app's. So an unknown plugin stays an error, and gets a hint. */
function mayNameAppPlugin(options: CommandOptions, { config }: LoadedConfig, findings: readonly Finding[]): boolean {
  if (options.adjust !== undefined && options.assumed.length === 0) return false;
  const errors = findings.filter(({ level }) => level === 'error');
  const hasUnknownStep = errors.some(({ key }) => key?.endsWith('.use'));
  const listsName = config.plugins.some(({ use }) => PLUGIN_NAME.test(use));
  return hasUnknownStep || (listsName && errors.some(({ code }) => code === 'plugin'));
}

function assumedFinding(origin: string, names: readonly string[]): Finding {
  const message = `only defineApp can run it, with the handlers ${names.join(', ')}. No app has started here, so it was not compared with what is stored`;
  return { level: 'warning', code: 'not-compared', origin, key: null, message };
}

async function storedFindings(loaded: LoadedConfig, flags: ProcessFlags): Promise<readonly Finding[]> {
  const origin = loaded.file ?? 'default';
  try {
    const { problems = [], mismatches = [], partitionCounts } = (await compareConfig(loaded, flags)) ?? {};
    const { refused, warned } = judge(mismatches, loaded.config);
    const findingOf = (one: Mismatch, level: Finding['level']): Finding => {
      return { level, code: one.code, origin, key: one.key, message: textOfMismatch(one) };
    };
    return [
      ...[...problems, ...partitionProblems(loaded.config, partitionCounts)].map((problem) =>
        problemFinding({ origin, ...problem }),
      ),
      ...refused.map((one) => findingOf(one, 'error')),
      ...warned.map((one) => findingOf(one, 'warning')),
    ];
  } catch (error) {
    const message = `it was not compared with what is stored: ${messageOf(error)}`;
    return [
      { level: namedProcess(flags) === null ? 'warning' : 'error', code: 'not-compared', origin, key: null, message },
    ];
  }
}

function findingsOf(error: unknown): readonly Finding[] {
  if (!(error instanceof ConfigError)) throw error;
  return error.problems.map(problemFinding);
}

function format({ level, code, origin, key, message }: Finding): string {
  const place = key === null ? origin : `${origin}: ${key}`;
  return `${level.padEnd(7)}  ${place}: ${message}${level === 'warning' ? `  (${code})` : ''}`;
}

function summary(file: string | null, errors: number, warnings: number): string {
  if (errors + warnings === 0) {
    return file === null ? 'ok: no configuration file found, the defaults apply' : `ok: no problems in ${file}`;
  }
  return `${count(errors, 'error')}, ${count(warnings, 'warning')}`;
}

function count(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? '' : 's'}`;
}
