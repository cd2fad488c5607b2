/**
 * Checks the pipelines of a configuration without starting anything: finds every error that a start would report, and
 * warns of settings that are valid but probably unintended.
 *
 * In: a configuration, with the problems found while loading it. Out: all findings, errors first. Plugins are loaded and
 * their `apply` is called, with separate hooks; no step runs and no znode is read. Only a running ensemble knows
 * whether a schema is compatible with its earlier versions.
 */

import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { flowWarnings, portWarnings } from '../../../../core/events/plan/config-warnings.ts';
import { type DeclaredSecrets, secretsIn } from '../../../../core/events/plan/declared-secrets.ts';
import { keyOf, redact, valueAt } from '../../../../core/events/plan/redaction.ts';
import { type Path, secretKindOf } from '../../../../core/events/plan/secrets.ts';
import { ConfigError, type ConfigProblem, PluginError } from '../../../../core/kit/errors.ts';
import { allPorts } from '../../../ensemble/settings.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { mainThreadLoader } from '../plugins/plugin-loader.ts';
import { schemasOf } from '../schemas/schemas.ts';
import {
  type CheckedPipeline,
  checkPipelines,
  hasKeyState,
  lostStateWarning,
  perKeyWarning,
} from './check-pipelines.ts';
import { observableProblems } from './generator-problems.ts';
import type { Config, TopicConfig } from './pipeline-config.ts';

export interface Finding {
  readonly level: 'error' | 'warning';
  /** `config`, `plugin`, or the code of a warning. */
  readonly code: string;
  /** The file. */
  readonly origin: string;
  /** Dotted; null if the plugin itself failed. */
  readonly key: string | null;
  readonly message: string;
}

interface LintOptions {
  readonly config: Config;
  /** The same without the values of variables. Default: `config`. */
  readonly written?: Config;
  /** Problems found while loading; `config` is what remains without the invalid parts. Default: none. */
  readonly problems?: readonly ConfigProblem[];
  readonly origin: string;
  readonly directory: string;
  readonly seams: Seams;
}

/** A pipeline without a valid name or topic: warnings about its connections would be guesses. */
const NAMELESS = /^(pipelines\[\d+\])(?:\.name|\.topic)?$/;

const LEFT_OUT = `may be a secret, or is not JSON: the history of applied configurations leaves it out; write a secret as \${NAME}`;
const URL_LEFT_OUT = `this URL works, but config history does not store it, because a URL may hold a token. So that a rollback can always restore it, write it as \${NAME}, and set that environment variable`;

/** Rejects only for bugs of our own. */
export async function lintPipelines(options: LintOptions): Promise<readonly Finding[]> {
  const { config, problems = [], origin, directory, seams } = options;
  const findings = problems.map(problemFinding);
  const fail = (error: Error): void => {
    findings.push({ level: 'error', code: 'plugin', origin, key: null, message: error.message });
  };
  const loader = mainThreadLoader(directory, seams, { report: fail });
  const gather = async (act: () => Promise<unknown>): Promise<void> => {
    try {
      await act();
    } catch (error) {
      if (error instanceof ConfigError) findings.push(...error.problems.map(problemFinding));
      else if (error instanceof PluginError) fail(error);
      else throw error;
    }
  };
  let { pipelines } = config;
  await gather(async () => {
    const checked = await checkPipelines({ config, loader, origin, directory, seams, failed: fail });
    findings.push(...generatorErrors(checked.pipelines, options));
    findings.push(...handlerWarnings(checked.pipelines, config, origin));
    if (checked.pipelines.length === pipelines.length) pipelines = checked.pipelines.map((one) => one.config);
  });
  await gather(() => schemasOf({ schemas: config.schemas, directory, origin, services: null }));
  const nameless = problems.flatMap(({ key }) => NAMELESS.exec(key)?.[1] ?? []);
  const warnings = warningsOf({ ...config, pipelines }, options.written ?? config, origin, loader.secrets).filter(
    ({ key }) => !nameless.some((place) => key?.startsWith(place)),
  );
  return [...findings, ...warnings];
}

export function problemFinding({ origin, key, expected, found }: ConfigProblem): Finding {
  const message = `expected ${expected}${found === null ? '' : `, found ${found}`}`;
  return { level: 'error', code: 'config', origin, key, message };
}

function generatorErrors(checked: readonly CheckedPipeline[], options: LintOptions): readonly Finding[] {
  const { config, origin, directory, seams } = options;
  return checked.flatMap((pipeline) => {
    const index = config.pipelines.findIndex(({ name }) => name === pipeline.config.name);
    const problems = observableProblems(pipeline, { directory, log: seams.log, clock: seams.clock });
    return problems.map((problem) => problemFinding({ ...problem, origin, key: `pipelines[${index}].${problem.key}` }));
  });
}

function handlerWarnings(
  checked: readonly CheckedPipeline[],
  { pipelines }: Config,
  origin: string,
): readonly Finding[] {
  return checked.flatMap(({ config, operators, handler, propagator }): Finding[] => {
    const index = pipelines.findIndex(({ name }) => name === config.name || handlerPipelineOf(name) === config.name);
    const warn = (code: string, key: string, message: string | null): Finding[] =>
      message === null ? [] : [{ level: 'warning', code, origin, key: `pipelines[${index}].${key}`, message }];
    const losesState = hasKeyState({ operators, handler }) && propagator.recipe.inMemory === true;
    return [
      ...warn('state-in-memory', 'propagator', losesState ? lostStateWarning(config.topic) : null),
      ...(handler?.warnings ?? []).flatMap((message) => warn('ignored-option', 'handler', message)),
      ...warn('one-per-key', 'handler.limits.perKey.concurrent', handler && perKeyWarning(handler)),
    ];
  });
}

function warningsOf(
  { ensemble, topics, pipelines }: Config,
  written: Config,
  origin: string,
  declared: DeclaredSecrets,
): readonly Finding[] {
  const warn = (code: string, key: string, message: string): Finding => {
    return { level: 'warning', code, origin, key, message };
  };
  const steps = {
    plugins: written.plugins,
    propagator: { options: written.propagator?.options },
    topics: Object.fromEntries(
      Object.entries(written.topics).map(([name, topic]) => [name, propagatorAt(`topics.${name}`, topic)]),
    ),
    pipelines: written.pipelines.map((pipeline, index) => {
      const { key = `pipelines[${index}].propagator` } = written.topics[pipeline.topic] ?? {};
      return {
        ...optionsOnly(pipeline),
        ...propagatorAt(`pipelines[${index}]`, { key, propagator: pipeline.propagator }),
      };
    }),
  };
  const secrets = redact(steps, secretsIn(written, declared)).hidden;
  return [
    ...[
      ...flowWarnings(pipelines, topics).filter(({ isSure }) => !isSure),
      ...portWarnings(pipelines, allPorts(ensemble)),
    ].map(({ code, key, message }) => warn(code, key, message)),
    ...secrets.map((path) => warn('left-out', keyOf(path), isUrlAt(steps, path) ? URL_LEFT_OUT : LEFT_OUT)),
  ];
}

/** False for a URL with a password, which is a secret for sure. */
function isUrlAt(steps: unknown, path: Path): boolean {
  const value = valueAt(steps, path);
  return typeof value === 'string' && secretKindOf(path, value) === 'url';
}

/** The options as the file has them. The other settings have been completed with defaults, and hold no secrets. */
function optionsOnly({ generator, operators, handler }: Config['pipelines'][number]) {
  const [from, to] = [generator, handler].map((step) => ({ options: step?.options }));
  return { generator: from, operators: operators.map(({ options }) => ({ options })), handler: to };
}

/** A propagator's options, if this is the place where the file has them. */
function propagatorAt(place: string, { key, propagator: { options } }: TopicConfig) {
  return key === `${place}.propagator` ? { propagator: { options } } : {};
}
