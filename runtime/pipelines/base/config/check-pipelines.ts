/**
 * Checks the pipelines of a configuration: loads their plugins, and validates their options. Nothing is created yet.
 *
 * All problems of all pipelines are reported together. A plugin that cannot be loaded, or whose `create` throws, is a
 * `PluginError` with its name.
 */

import { formerTopicProblems } from '../../../../core/compat/keep-names.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import {
  flowOf,
  handlerPipelineOf,
  neededTopics,
  outputsOf,
  type StepShape,
} from '../../../../core/events/plan/config-shape.ts';
import { secretsOf } from '../../../../core/events/plan/declared-secrets.ts';
import { definedSteps } from '../../../../core/events/plan/outline.ts';
import { checkFlowNames, type StepFlow } from '../../../../core/events/plan/step-flow.ts';
import type { KeptTableOutline } from '../../../../core/events/state/kept-values.ts';
import { deadLetterTopicOf } from '../../../../core/events/topics/names.ts';
import type { AttemptInfo } from '../../../../core/hooks/attempts.ts';
import type { KeyDeclarations } from '../../../../core/hooks/key-access.ts';
import type { Operator } from '../../../../core/hooks/operator.ts';
import type { StepKind, StepTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { RunSetup } from '../../../../core/hooks/run-host.ts';
import type { Generator, Handler, Propagator, StepContext, StepRecipe } from '../../../../core/hooks/steps.ts';
import { ConfigError, type ConfigProblem, PluginError } from '../../../../core/kit/errors.ts';
import { nearestName } from '../../../../core/kit/nearest-name.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { loadCallContexts } from '../../../events/shared/call-contexts.ts';
import { namedLog } from '../../../events/shared/pipeline-log.ts';
import { type Seams, systemTimer } from '../../../events/shared/seams.ts';
import { backgroundTimer } from '../../../kit/log-throttle.ts';
import { reportingWait } from '../../../kit/plugin-phases.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import { poolHost } from '../handler/handler-pool.ts';
import type { HandlerRunner } from '../handler/handler-runner.ts';
import { InlineHost } from '../handler/inline-host.ts';
import { type HandlerHost, SlotRunner } from '../handler/slot-runner.ts';
import { HandlerWatches } from '../handler/watches.ts';
import { builtInNames } from '../plugins/built-in.ts';
import { checkOptions, filledOptions } from '../plugins/check-options.ts';
import { threadSourceOf } from '../plugins/handler-file.ts';
import { hasHandlerFile } from '../plugins/is-plugin.ts';
import type { PluginLoader } from '../plugins/plugin-loader.ts';
import type { CheckedStep } from './checked-step.ts';
import { compiledOperators, withOrderFor } from './compiled-operators.ts';
import { acknowledgeProblems, mergeProblems } from './generator-problems.ts';
import { configuredOf, withDefaults } from './handler-defaults.ts';
import { heapFlagWarning } from './heap-flag.ts';
import { meetingProblems } from './merged-operators.ts';
import {
  type Config,
  FILL_SECRETS,
  type HandlerConfig,
  NO_STEP,
  type PipelineConfig,
  type StepConfig,
  type WithFiller,
} from './pipeline-config.ts';
import { scheduleWarnings } from './schedule-warnings.ts';
import { schedulesRecipe } from './schedules.ts';
import { unsendableIn } from './unsendable.ts';

/** Only a warning: a call of the app in `create` works unless it is awaited, and nothing shows whether it is. */
const OWN_CALL = 'If it awaits a call of its own app, remove that await: the call waits for the start';

export type { CheckedStep };

export interface CheckedPipeline {
  readonly config: PipelineConfig;
  readonly generator: CheckedStep<Generator> | null;
  readonly propagator: CheckedStep<Propagator>;
  /** As they run. In an rc file, one stream takes the place of those that make tables, and comes first. */
  readonly operators: readonly CheckedStep<Operator>[];
  /** As the configuration lists them. Default: the same. */
  readonly listed?: readonly CheckedStep<Operator>[];
  readonly handler: HandlerFactory | null;
}

export function listedOperatorsOf({ listed, operators }: CheckedPipeline): readonly CheckedStep<Operator>[] {
  return listed ?? operators;
}

/** The tables of a stream's `keep`. */
export function keptTablesOf({ operators }: Pick<CheckedPipeline, 'operators'>): readonly KeptTableOutline[] {
  return operators[0]?.recipe.keptTables ?? [];
}

/** How many worker threads a stream has asked for. Its entry in the configuration wins. */
export function stepThreadsOf({ config, operators }: Pick<CheckedPipeline, 'config' | 'operators'>): number {
  return config.threads ?? operators[0]?.recipe.stepThreads ?? 0;
}

/** Whether programs can read the state of its keys. */
export function hasKeyState(pipeline: Pick<CheckedPipeline, 'operators' | 'handler'>): boolean {
  return pipeline.handler?.hasState === true || keptTablesOf(pipeline).length > 0;
}

export interface CheckedConfig {
  readonly pipelines: readonly CheckedPipeline[];
  /** Every topic that the configuration names. */
  readonly topics: readonly CheckedTopic[];
  /** The top-level propagator. */
  readonly common?: Pick<CheckedTopic, 'use' | 'propagator'>;
}

export interface CheckedTopic {
  readonly name: string;
  /** The pipeline that opens it; null if it is only declared. */
  readonly pipeline: string | null;
  /** Its propagator, as the configuration names it. */
  readonly use: string;
  readonly propagator: CheckedStep<Propagator>;
  readonly purpose: NonNullable<StepContext['purpose']>;
  /** Whether it has the state of operators. */
  readonly isChangeLog?: boolean;
  /** For a pipeline's own topic: the topic that the pipeline reads. */
  readonly input?: string | undefined;
  /** For a new topic in the event log, from the definitions of its handlers. */
  readonly defaults?: { readonly keepHandledMs: number } | undefined;
}

interface HandlerFactory extends RunSetup {
  /** The plugin's name for it, even if the configuration has a path. */
  readonly name: string;
  readonly plugin: string;
  readonly step: CheckedStep<Handler>;
  /** With the defaults of its definition. */
  readonly config: HandlerConfig;
  /** Threads that were started early are looked up by the identity of this object. */
  readonly pool: HandlerConfig;
  /** The defaults that cannot apply, and the schedules that cannot start its runs. */
  readonly warnings: readonly string[];
  /** From the configuration, or else from the plugin. */
  readonly concurrency: number;
  readonly concurrencyZnode: StepRecipe<Handler>['concurrencyZnode'];
  readonly hasState: boolean;
  readonly hasTasks: boolean;
  readonly hasOnFailure?: boolean;
  readonly keepHandledMs?: number | undefined;
  readonly view: KeyDeclarations['view'];
  readonly startOn: string | undefined;
  readonly flow: StepFlow | undefined;
  readonly schedules: StepRecipe<Handler>['schedules'];
  open(context: StepContext): Promise<HandlerRunner>;
}

interface AssembleOptions {
  readonly config: Config & WithFiller;
  readonly loader: PluginLoader;
  /** What configuration errors call the place: the file, or `the program`. */
  readonly origin: string;
  readonly directory: string;
  readonly seams: Seams;
  /** Plugins of the `plugins` list that are loaded already, by `use`. Default: none. */
  readonly loaded?: ReadonlySet<string>;
  /** Called for plugins that fail, instead of throwing, so that the rest is still checked. */
  readonly failed?: (error: PluginError) => void;
  readonly wrapHandler?: WrapHandler | undefined;
}

/** Wraps a handler that runs on the main thread. */
export type WrapHandler = (pipeline: string, handler: Handler) => Handler;

/** Loads every plugin, seals the hooks, checks every step. @throws PluginError, ConfigError */
export async function checkPipelines(options: AssembleOptions): Promise<CheckedConfig> {
  const { config, loader } = options;
  const problems: ConfigProblem[] = [];
  await loadListedPlugins(options, problems);
  const propagators = new Map<StepShape, CheckedStep<Propagator> | null>();
  const checkPropagator: CheckPropagator = async (step, key) => {
    if (!propagators.has(step))
      propagators.set(step, await checkStep(options, loader.hooks.propagator, step, key, problems));
    return propagators.get(step) ?? null;
  };
  // A program may pass `reload` a configuration that it has built without these two.
  const { propagator: common = null, topics: declared = {} } = config;
  const topLevel = common && (await checkPropagator(common, 'propagator'));
  for (const { propagator, key } of Object.values(declared)) await checkPropagator(propagator, key);
  const checked: CheckedPipeline[] = [];
  for (const [index, pipeline] of config.pipelines.entries()) {
    const writtenAt = config.pipelines.findIndex(({ name }) => handlerPipelineOf(name) === pipeline.name);
    const key = `pipelines[${pipeline.handler?.order === 'key' && writtenAt >= 0 ? writtenAt : index}]`;
    const one = await checkPipeline(options, pipeline, { key, checkPropagator }, problems);
    if (one !== null) checked.push(one);
  }
  loader.hooks.seal();
  // Many topics can have one propagator, and so one problem.
  const distinct = new Map(problems.map((problem) => [JSON.stringify(problem), problem]));
  if (distinct.size > 0) throw new ConfigError([...distinct.values()]);
  const pipelines = checked.map(withFlows).map((one, _, all) => withScheduleWarnings(withSiblings(one, all), all));
  const topics = checkedTopics(appliedConfig(config, { pipelines }), checked, propagators);
  checkInputs(options, { pipelines, topics });
  await checkFlow(options, pipelines);
  return { pipelines, topics, ...(topLevel && { common: { use: common.use, propagator: topLevel } }) };
}

async function loadListedPlugins(options: AssembleOptions, problems: ConfigProblem[]): Promise<void> {
  const { config, loader, loaded } = options;
  for (const [index, { use, inline, options: pluginOptions }] of config.plugins.entries()) {
    if (use === NO_STEP.use || loaded?.has(use)) continue;
    const place = {
      origin: options.origin,
      key: `plugins[${index}].options`,
      fill: config[FILL_SECRETS],
    };
    await tolerated(options, () => gather(problems, () => loader.load(inline ?? use, pluginOptions, place)));
  }
}

/** Checks each propagator once, however many topics have it. */
type CheckPropagator = (step: StepConfig, key: string) => Promise<CheckedStep<Propagator> | null>;

/** @returns null if its propagator is invalid */
async function checkPipeline(
  options: AssembleOptions,
  pipeline: CheckedPipeline['config'],
  { key, checkPropagator }: { readonly key: string; readonly checkPropagator: CheckPropagator },
  problems: ConfigProblem[],
): Promise<CheckedPipeline | null> {
  const { config, loader } = options;
  const { propagator: by, handler: to } = pipeline;
  // A program may reload a copy of the running configuration, which has the schedules of the last definition.
  const from = pipeline.generator?.isOfHandler ? null : pipeline.generator;
  const { hooks } = loader;
  const given = from === null ? null : await checkStep(options, hooks.generator, from, `${key}.generator`, problems);
  const propagator = await checkPropagator(by, `${key}.propagator`);
  const listed: CheckedStep<Operator>[] = [];
  const known = problems.length;
  for (const [place, operator] of pipeline.operators.entries()) {
    const step = await checkStep(options, hooks.operator, operator, `${key}.operators[${place}]`, problems);
    if (step !== null) listed.push({ ...step, position: place });
  }
  const isValid = problems.length === known && listed.length === pipeline.operators.length;
  const operators = isValid
    ? await compiledOperators(listed, pipeline, { origin: options.origin, key }, problems)
    : listed;
  const generator =
    isValid && given !== null && from?.isOfOperators ? await withOrderFor(given, listed, pipeline) : given;
  const handler = to === null ? null : await checkHandler(options, to, { key: `${key}.handler`, pipeline }, problems);
  if (handler?.hasState === true && pipeline.operators.length > 0) {
    const expected = '"key": after operators, a handler with state needs the order of its keys';
    problems.push({ origin: options.origin, key: `${key}.handler.order`, expected, found: '"partition"' });
  }
  if (
    config.strict &&
    !config.ensemble.inMemory &&
    hasKeyState({ operators, handler }) &&
    propagator?.recipe.inMemory
  ) {
    const expected =
      'log or kafka, because the handler has state, which a restart would lose (strict). To accept that, set "strict": false';
    problems.push({ origin: options.origin, key: `${key}.propagator`, expected, found: by.use });
  }
  const own = await checkSchedules(options, handler, { key, isTaken: from !== null }, problems);
  const settings =
    handler === null || handler.config === to ? null : { handler: handler.config, handling: handler.config };
  const source = own?.config ?? from;
  const applied =
    settings === null && source === pipeline.generator ? pipeline : { ...pipeline, ...settings, generator: source };
  if (propagator === null) return null;
  const whole = { config: applied, generator: own?.step ?? generator, propagator, operators, listed, handler };
  for (const problem of [...(generator === null ? [] : acknowledgeProblems(whole)), ...threadProblems(whole)])
    problems.push({ ...problem, origin: options.origin, key: `${key}.${problem.key}` });
  return whole;
}

function threadProblems(pipeline: CheckedPipeline): readonly Omit<ConfigProblem, 'origin'>[] {
  const { config } = pipeline;
  if (config.operators.length === 0) {
    const expected =
      'nothing, because only a stream or a pipeline with operators has it. A handler has handler.threads and handler.timeoutMs';
    const keys = (['threads', 'stepTimeoutMs'] as const).filter((key) => config[key] !== undefined);
    return keys.map((key) => ({ key, expected, found: String(config[key]) }));
  }
  const threads = stepThreadsOf(pipeline);
  const inline = listedOperatorsOf(pipeline).find(({ source }) => source?.inline && !hasHandlerFile(source.inline));
  if (threads === 0 || inline === undefined) return [];
  const expected =
    definedSteps(config) === null
      ? `0, because no thread can import operator ${inline.name}: give the path of its module`
      : `0, because no thread can import ${config.name}: pass { file: import.meta.url } to definePipeline, and export the stream`;
  return [{ key: 'threads', expected, found: String(threads) }];
}

/** @throws ConfigError */
function checkInputs({ config, origin }: AssembleOptions, { pipelines, topics }: CheckedConfig): void {
  const all = pipelines.map((one) => one.config);
  const problems = pipelines.flatMap((one) => {
    const at = config.pipelines.findIndex(({ name }) => name === one.config.name);
    const ofMerge = one.generator === null ? [] : mergeProblems(one, topics);
    return [...formerTopicProblems(one.config, all), ...meetingProblems(one.config), ...ofMerge].map((problem) => ({
      ...problem,
      origin,
      key: `pipelines[${at}].${problem.key}`,
    }));
  });
  if (problems.length > 0) throw new ConfigError(problems);
}

/** Refuses the mistakes that the configuration proves. `config lint` warns of those that are only likely. @throws ConfigError */
async function checkFlow({ config, origin }: AssembleOptions, checked: readonly CheckedPipeline[]): Promise<void> {
  const pipelines = checked.map((one) => one.config);
  // `config lint` continues after a plugin has failed to load.
  const isWhole = checked.length === config.pipelines.length && checked.every(hasAllOperators);
  const hasFlow = (one: PipelineConfig) => one.operators.length + outputsOf(one).length > 0;
  if (!isWhole || !pipelines.some(hasFlow)) return;
  const { flowWarnings } = await import('../../../../core/events/plan/config-warnings.ts');
  const problems = flowWarnings(pipelines, config.topics).flatMap(({ code, key, message, isSure }) =>
    isSure ? { origin, key, expected: `a flow that can give right results (${code})`, found: `that ${message}` } : [],
  );
  if (problems.length > 0) throw new ConfigError(problems);
}

function hasAllOperators(pipeline: CheckedPipeline): boolean {
  return listedOperatorsOf(pipeline).length === pipeline.config.operators.length;
}

/** Adds to the pipeline's configuration what its steps declare. */
function withFlows(pipeline: CheckedPipeline): CheckedPipeline {
  const { config } = pipeline;
  const add = <Step>(step: Step, flow: StepFlow | undefined): Step => (flow === undefined ? step : { ...step, flow });
  // `config lint` continues after an operator has failed to load.
  if (!hasAllOperators(pipeline)) return pipeline;
  const [first] = pipeline.operators;
  const listed = listedOperatorsOf(pipeline);
  // What the stream of an rc file's tables declares goes to the first of its operators.
  const operators = config.operators.map((step, index) =>
    first?.position === index && !listed.some(({ recipe }) => recipe === first.recipe)
      ? add(step, { ...flowOf(step), ...first.flow })
      : add(step, listed[index]?.flow),
  );
  const generator = add(config.generator, pipeline.generator?.flow);
  const handler = add(config.handler, pipeline.handler?.flow);
  return { ...pipeline, config: { ...config, generator, operators, handler } };
}

function withScheduleWarnings(pipeline: CheckedPipeline, all: readonly CheckedPipeline[]): CheckedPipeline {
  const { handler, config } = pipeline;
  if (handler === null || all.every(({ generator }) => generator === null)) return pipeline;
  const configs = all.map((one) => one.config);
  const warnings = [...handler.warnings, ...scheduleWarnings(configs, config, handler.startOn)];
  return { ...pipeline, handler: { ...handler, warnings } };
}

/** The generator for the `schedules` of a handler's definition. @param isTaken  the pipeline has a generator already */
async function checkSchedules(
  assemble: AssembleOptions,
  handler: HandlerFactory | null,
  { key, isTaken }: { readonly key: string; readonly isTaken: boolean },
  problems: ConfigProblem[],
): Promise<{ readonly config: StepConfig; readonly step: CheckedStep<Generator> } | null> {
  const schedules = handler?.schedules ?? [];
  const { origin, loader } = assemble;
  if (isTaken && schedules.length > 0) {
    const expected = `no generator, because ${handler?.name} has a schedule: remove it, or give it a pipeline of its own`;
    problems.push({ origin, key: `${key}.generator`, expected, found: null });
  }
  const steps: (CheckedStep<Generator> | null)[] = [];
  for (const [at, options] of schedules.entries()) {
    const place = `${key}.handler.schedule[${at}]`;
    steps.push(await checkStep(assemble, loader.hooks.generator, { use: 'cron', options }, place, problems));
  }
  const [cron] = steps;
  if (cron == null) return null;
  const step = { ...cron, recipe: schedulesRecipe(cron.recipe), options: steps.map((one) => one?.options) };
  return { config: { use: 'cron', options: schedules, isOfHandler: true }, step };
}

/**
 * If the pipeline's generator starts runs, this gives it the options of its siblings: the generators of the same kind that start runs
 * on the same topic.
 */
function withSiblings(pipeline: CheckedPipeline, all: readonly CheckedPipeline[]): CheckedPipeline {
  const { generator, config } = pipeline;
  if (generator === null) return pipeline;
  const ofTopic = all.filter((one) => one.config.topic === config.topic);
  const { type } = propertiesOf(generator.options);
  if (type === undefined || !ofTopic.some(({ handler }) => handler?.startOn === type)) return pipeline;
  const siblings = ofTopic.flatMap(({ generator: other }) =>
    other !== generator && other?.name === generator.name && propertiesOf(other.options).type === type
      ? [other.options]
      : [],
  );
  const create: StepRecipe<Generator>['create'] = (options, context) =>
    generator.recipe.create(options, { ...context, siblings });
  return siblings.length === 0
    ? pipeline
    : { ...pipeline, generator: { ...generator, recipe: { ...generator.recipe, create } } };
}

function checkedTopics(
  config: AssembleOptions['config'],
  checked: readonly CheckedPipeline[],
  propagators: ReadonlyMap<StepShape, CheckedStep<Propagator> | null>,
): CheckedConfig['topics'] {
  return neededTopics(config).flatMap(({ name, pipeline, propagator: step, purpose }) => {
    const propagator = propagators.get(step) ?? null;
    const wanted = checked.flatMap((one) => (one.config.topic === name && one.handler?.keepHandledMs) || []);
    const defaults = wanted.length === 0 ? config.topics[name]?.defaults : { keepHandledMs: Math.max(...wanted) };
    const hasLetters =
      name.endsWith(deadLetterTopicOf('')) ||
      config.pipelines.some(({ handling }) => handling.deadLetter?.topic === name);
    return propagator === null
      ? []
      : {
          name,
          pipeline: pipeline?.name ?? null,
          use: step.use,
          propagator,
          purpose,
          defaults: hasLetters ? undefined : defaults,
        };
  });
}

/** The configuration with the defaults of the handlers' definitions. A reload compares these. */
export function appliedConfig(config: Config, { pipelines }: Pick<CheckedConfig, 'pipelines'>): Config {
  return { ...config, pipelines: pipelines.map(comparedPipeline) };
}

/** Runs have defaults of their own. So for them it is a change if you write down a value that is a handler's default. */
function comparedPipeline({ config, handler }: CheckedPipeline): PipelineConfig {
  if (handler?.configured === undefined) return config;
  return { ...config, handler: Object.assign({}, config.handler, handler.configured) };
}

export function lostStateWarning(topic: string): string {
  return `topic ${topic} is in memory, so a restart loses the handler's state and timers: use the propagator log`;
}

/** Creates a step on this thread. @throws PluginError when `create` throws */
export async function makeStep<Step>(
  step: CheckedStep<Step>,
  kind: StepKind,
  context: StepContext,
  startTimer = backgroundTimer,
): Promise<Step> {
  const log = namedLog(context.log, `${kind} ${step.name}`);
  const hint = kind === 'propagator' ? 'It may be recovering a long log, or waiting for its broker' : OWN_CALL;
  const report = (seconds: number): void =>
    log.warn(`create has not returned after ${seconds} s, and the pipeline waits for it. ${hint}`);
  try {
    return await reportingWait(step.recipe.create(step.options, { ...context, log }), report, startTimer);
  } catch (cause) {
    throw new PluginError(step.plugin, `${kind} ${step.name}`, cause);
  }
}

/** @returns null for a failure that `failed` has received */
async function tolerated<Result>(
  { failed }: AssembleOptions,
  act: () => Promise<Result>,
): Promise<{ readonly result: Result } | null> {
  try {
    return { result: await act() };
  } catch (error) {
    if (!(error instanceof PluginError) || failed === undefined) throw error;
    failed(error);
    return null;
  }
}

async function checkStep<Step>(
  assemble: AssembleOptions,
  table: StepTable<Step>,
  config: StepConfig,
  key: string,
  problems: ConfigProblem[],
): Promise<CheckedStep<Step> | null> {
  if (config.use === NO_STEP.use) return null;
  const { loader, origin } = assemble;
  const found = await tolerated(assemble, async () => {
    const name = await loader.loadStep(table, config.inline ?? config.use);
    return { name, recipe: name === null ? null : table.recipeOf(name) };
  });
  if (found === null) return null;
  const { name, recipe } = found.result;
  if (name === null || recipe === null) {
    problems.push({ origin, key: `${key}.use`, ...unknownStep(table, config.use) });
    return null;
  }
  const plugin = table.pluginOf(name) ?? name;
  const secrets = secretsOf(recipe.options);
  loader.declareSecrets(config.use, secrets);
  const place = { origin, key: `${key}.options`, fill: assemble.config[FILL_SECRETS] };
  const valid = await gather(problems, async () => {
    const givenOptions = filledOptions(config.options, secrets, place);
    const options = await checkOptions(recipe, givenOptions, place);
    const step = { name: recipe.storedName ?? name, plugin, recipe, givenOptions, options };
    return { ...step, flow: declaredFlow(step), source: loader.plugins.get(plugin)?.source };
  });
  return valid ?? { name, plugin, recipe, options: undefined };
}

function declaredFlow({ plugin, recipe, options }: CheckedStep<unknown>): StepFlow | undefined {
  try {
    const flow = recipe.flow?.(options);
    checkFlowNames(flow);
    return flow;
  } catch (cause) {
    throw new PluginError(plugin, 'flow', cause);
  }
}

async function checkHandler(
  assemble: AssembleOptions,
  given: HandlerConfig,
  { key, pipeline: whole }: { readonly key: string; readonly pipeline: PipelineConfig },
  problems: ConfigProblem[],
): Promise<HandlerFactory | null> {
  const { loader, origin, directory, seams, wrapHandler = (_, handler) => handler } = assemble;
  const { name: pipelineName, operators } = whole;
  const step = await checkStep(assemble, loader.hooks.handler, given, key, problems);
  const source = step === null ? undefined : loader.plugins.get(step.plugin)?.source;
  if (step === null || source === undefined) return null;
  const { name, plugin, recipe } = step;
  const limiters = Object.keys(assemble.config.limiters ?? {});
  const {
    config,
    warnings,
    problems: ofDefinition,
  } = withDefaults(given, recipe.defaults, {
    origin: `the definition of ${name}`,
    limiters,
    isAfterOperators: operators.length > 0,
    hasRuns: recipe.view?.runs !== undefined,
  });
  problems.push(...ofDefinition);
  const configured = recipe.view?.runs && configuredOf(given);
  const startOn = loader.plugins.get(plugin)?.startOn;
  const { threads, timeoutMs, memoryMiB } = config;
  // A guest starts its threads early, from `given`, before it has loaded the definition. Keep that object if those threads still fit.
  const pool = threads === given.threads ? given : config;
  const concurrency = config.concurrency ?? recipe.concurrency ?? 1;
  const state = recipe.state ?? null;
  const { startTimer = systemTimer, clock } = seams;
  const unsendable = threads > 0 ? (unsendableIn(config.options) ?? unsendableIn(source.options)) : null;
  if (unsendable !== null) {
    const expected = 'plain data, because the handler runs on pool threads (threads: 0 runs it inline)';
    problems.push({ origin, key: `${key}.options${unsendable.path}`, expected, found: unsendable.found });
  }
  const openHost = async (context: StepContext, contextModules: readonly string[]): Promise<HandlerHost> => {
    const { pipeline, pipelineNames, isShared, round, topic, log, watch, znodeSource } = context;
    if (threads > 0) {
      const warning = heapFlagWarning(memoryMiB);
      if (warning !== null) namedLog(log, `handler ${name}`).warn(warning);
      const place = {
        pipeline,
        pipelineNames,
        isShared,
        round,
        topic,
        directory,
        concurrency,
        timeoutMs,
        configured,
        memoryMiB,
        contextModules,
      };
      const services = { log: namedLog(log, `handler ${name}`), znodes: { watch, znodeSource } };
      return poolHost(pool, { source: threadSourceOf(source), name, options: step.givenOptions, ...place }, services);
    }
    const watches = new HandlerWatches(watch, { log: namedLog(log, `handler ${name}`), clock, znodeSource });
    const { get } = watches;
    const cache = threadBudget.cacheAccount();
    const create: typeof recipe.create = (options, given) => {
      const own = { ...given, configured, get, cache };
      return watches.load((safe) => recipe.create(options, { ...own, watch: safe }));
    };
    const handler = wrapHandler(pipelineName, await makeStep({ ...step, recipe: { create } }, 'handler', context));
    const enter = contextModules.length === 0 ? null : await loadCallContexts(contextModules, log);
    const loaded = {
      pipeline,
      round,
      handler,
      state,
      declares: recipe,
      clock,
      get,
      log: namedLog(log, `handler ${name}`),
    };
    return new InlineHost({ name, loaded, enter, concurrency, timeoutMs, startTimer, watches, cache });
  };
  const facts = {
    concurrency,
    hasState: state !== null,
    hasOnFailure: recipe.failures === true,
    hasTasks: recipe.tasks === true,
  };
  const open = async (context: StepContext): Promise<HandlerRunner> => {
    const contexts = loader.hooks.callContexts();
    const attemptContexts = facts.hasTasks ? loader.hooks.attemptContexts() : [];
    const thread = threads > 0 ? 'handler' : 'main';
    const attemptContextsOf = (attempt: AttemptInfo) =>
      attemptContexts.map(({ valueFor }) => valueFor(attempt, thread));
    const contextsOf =
      contexts.length === 0
        ? undefined
        : (event: CloudEvent) => contexts.map(({ valueFor }) => valueFor(event, thread));
    const host = await openHost(
      context,
      [...contexts, ...attemptContexts].map(({ module }) => module),
    );
    const log = namedLog(context.log, `handler ${name}`);
    const inline = threads > 0 ? {} : { threads: 1, idleMs: null };
    return new SlotRunner({
      ...config,
      ...facts,
      ...inline,
      startOn,
      host,
      log,
      contextsOf,
      attemptContextsOf,
      startTimer,
    });
  };
  const { view, keepHandledMs, schedules, concurrencyZnode } = recipe;
  return {
    name,
    plugin,
    step,
    config,
    configured,
    pool,
    warnings,
    ...facts,
    view,
    keepHandledMs,
    startOn,
    schedules,
    flow: step.flow,
    concurrencyZnode,
    open,
  };
}

/** A warning if `perKey.concurrent` is above 1 for a handler without tasks, where it has no effect. Otherwise null. */
export function perKeyWarning({ config, hasTasks }: HandlerFactory): string | null {
  const { concurrent } = config.limits.perKey;
  if (hasTasks || concurrent === null || concurrent <= 1) return null;
  return `limits.perKey.concurrent is ${concurrent}, but a key's events run one call at a time. For ${concurrent} at once for each customer, use keys such as "acme/job-1" and set limits.perTenant.concurrent`;
}

/** Collects the problems of a ConfigError instead of throwing it. */
async function gather<Result>(problems: ConfigProblem[], check: () => Promise<Result>): Promise<Result | undefined> {
  try {
    return await check();
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    problems.push(...error.problems);
    return undefined;
  }
}

function unknownStep<Step>({ kind, names }: StepTable<Step>, use: string): Pick<ConfigProblem, 'expected' | 'found'> {
  const known = [...new Set([...names, ...builtInNames(kind)])].sort();
  const near = nearestName(use, known);
  const hint = near === null ? '' : ` (did you mean ${near}?)`;
  const expected = `${kind === 'operator' ? 'an' : 'a'} ${kind}: ${known.join(', ')}, or the path or installed package of a plugin that defines one${hint}`;
  return { expected, found: JSON.stringify(use) };
}
