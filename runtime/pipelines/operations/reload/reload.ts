/**
 * Changes the running pipelines into the wanted ones, as one transaction: everything that differs is replaced, or nothing is.
 *
 *     load what is new ─▶ plan ─▶ refused?   nothing has been touched
 *     stop the old ─▶ open topics, create the new, start hooks ─▶ commit ─▶ start the new
 *          └───────────────────┴── something fails ───────────────┴─▶ the old ones return, and the error is thrown
 *
 * Unchanged pipelines never stop, nor does the unchanged stage of a changed one. New stages start from committed state and
 * unsettled deliveries, and process nothing before `commit` resolves. Bound: `RELOAD_TIMEOUT_MS` for all handlers together.
 * Each generator has its own time.
 */

import { type Plan, type PlanStep, plan } from '../../../../core/events/plan/plan.ts';
import { deadLetterTopicOf, replyTopicOf, stateTopicOf } from '../../../../core/events/topics/names.ts';
import { ConfigError, type ConfigProblem } from '../../../../core/kit/errors.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { sharedSignal } from '../../../kit/shared-abort.ts';
import {
  appliedConfig,
  type CheckedConfig,
  type CheckedPipeline,
  checkPipelines,
  hasKeyState,
} from '../../base/config/check-pipelines.ts';
import type { Config } from '../../base/config/pipeline-config.ts';
import { schemasOf } from '../../base/schemas/schemas.ts';
import { admitted, type Occasion } from '../../lifecycle/catalog-access.ts';
import { emptyPipeline, type PipelineServices } from '../../lifecycle/make-pipeline.ts';
import { contextOfTopic, openTopics } from '../../lifecycle/open-topics.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { PipelineReplacement } from './pipeline-replacement.ts';
import { changeableOf, editedPlugins, usesOf } from './plan-reload.ts';

/** How long the old generators and handlers may take to finish. */
const RELOAD_TIMEOUT_MS = 10_000;

export interface ReloadOptions {
  /** The configuration, with defaults applied. Settings that need a restart stay as they are. */
  readonly wanted: Config;
  /** Its name in error messages. Default: the name of the configuration that the pipelines started with. */
  readonly origin?: string;
  /**
   * Called when everything is ready, before events flow. If it rejects, the old pipelines are restored. Default: does
   * nothing.
   */
  readonly commit?: () => Promise<void>;
  /** @internal Called after its checks, before it stops anything. */
  readonly begin?: () => Promise<void>;
  /** @internal Default `reload`. */
  readonly occasion?: Occasion;
}

export interface ReloadOutcome {
  readonly plan: Plan;
}

export class Reload {
  readonly #options: ReloadOptions & { readonly origin: string };
  readonly #running: RunningPipelines;
  readonly #services: PipelineServices;
  readonly #opened: string[] = [];
  /** Topics whose propagators have received new options. */
  readonly #changedTopics: string[] = [];
  /** Whether the catalog may have the new configuration. */
  #isRecorded = false;

  constructor(options: ReloadOptions & { readonly origin: string }, running: RunningPipelines) {
    this.#options = options;
    this.#running = running;
    this.#services = running.nextServices();
  }

  async run(): Promise<ReloadOutcome> {
    const { loader } = this.#running;
    loader.beginReload();
    try {
      const reloaded = await this.#run();
      await loader.commitReload();
      return reloaded;
    } catch (error) {
      await loader.rollBackReload();
      throw error;
    } finally {
      this.#releaseUnused();
    }
  }

  #releaseUnused(): void {
    const { services, byName, checked } = this.#running;
    for (const name of services.discards.keys()) if (!byName.has(name)) services.discards.delete(name);
    for (const [name, keys] of services.keyStates) {
      const pipeline = named(checked, name);
      if (pipeline !== null && hasKeyState(pipeline)) continue;
      services.keyStates.delete(name);
      if (![...services.keyStates.values()].includes(keys)) keys.close();
    }
  }

  async #run(): Promise<ReloadOutcome> {
    const { wanted, origin, commit = async () => {} } = this.#options;
    const { loader, config, catalog, checked: old } = this.#running;
    const services = this.#services;
    const before = new Map(loader.plugins);
    const checked = await this.#check();
    const edited = usesOf(editedPlugins(before, loader.plugins), checked.pipelines);
    const { partitionCountOf } = services.topics;
    const both = { running: appliedConfig(config, old), wanted: appliedConfig(wanted, checked) };
    const todo = plan({ ...both, changeable: changeableOf(checked), edited, partitionCountOf });
    if (todo.refusals.length > 0) throw new ConfigError(todo.refusals.map((refusal) => this.#problem(refusal)));
    await this.#running.tables?.check(wanted, origin);
    await this.#openSchemas(false);
    const info = { pipelines: checked.pipelines.map(({ config: { name } }) => name) };
    await loader.hooks.run('init', info);
    await this.#options.begin?.();
    const replacements = [...this.#replacementsOfRunning(todo.steps, checked)];
    try {
      await this.#stopOld(replacements);
      // Only now is it certain what the old stages leave.
      const admission = admitted(await catalog.check(wanted, this.#options.occasion ?? 'reload'), origin);
      await this.#running.upgrade?.({ config: wanted, checked, origin, hooks: services.hooks });
      await this.#changeTopics(todo.steps, checked);
      await openTopics(checked, services, this.#opened);
      await this.#running.checkConversions(checked);
      replacements.push(...this.#replacementsOfNew(todo.steps, checked));
      for (const replacement of replacements) await replacement.createNew(services);
      await loader.hooks.run('start', info);
      const schemas = await this.#openSchemas(true);
      this.#isRecorded = true;
      await admission.record();
      await commit();
      for (const name of admission.added) this.#running.added.add(name);
      for (const topic of services.topics.all()) topic.setSchema(schemas.get(topic.name) ?? null);
    } catch (error) {
      await this.#restore(replacements, old);
      throw error;
    }
    await this.#startNew(replacements, checked);
    return { plan: todo };
  }

  /** Loads new plugins and checks everything. @throws PluginError, ConfigError */
  async #check(): Promise<CheckedConfig> {
    const { wanted, origin } = this.#options;
    const { loader, services, config, wrapHandler } = this.#running;
    const { directory, seams } = services;
    const loaded = new Set(config.plugins.map(({ use }) => use));
    return await checkPipelines({ config: wanted, loader, origin, directory, seams, loaded, wrapHandler });
  }

  /** For pipelines that are removed or changed. */
  #replacementsOfRunning(steps: readonly PlanStep[], checked: CheckedConfig): readonly PipelineReplacement[] {
    const { byName: pipelines, checked: running } = this.#running;
    return steps.flatMap((step): PipelineReplacement[] => {
      if (step.type !== 'remove-pipeline' && step.type !== 'change-pipeline') return [];
      const isChange = step.type === 'change-pipeline';
      const name = (isChange ? step.formerly : undefined) ?? step.pipeline;
      const pipeline = pipelines.get(name);
      if (pipeline === undefined) return [];
      const [old, wanted] = [named(running, name), isChange ? named(checked, step.pipeline) : null];
      const successor =
        name === step.pipeline || wanted === null ? pipeline : emptyPipeline(wanted, pipeline.topic, this.#services);
      return [new PipelineReplacement({ pipeline, successor, old, wanted, change: isChange ? step : BOTH_STAGES })];
    });
  }

  /** For new pipelines; their topics are open. */
  #replacementsOfNew(steps: readonly PlanStep[], checked: CheckedConfig): readonly PipelineReplacement[] {
    const services = this.#services;
    return steps.flatMap((step): PipelineReplacement[] => {
      const wanted = step.type === 'add-pipeline' ? named(checked, step.pipeline) : null;
      if (wanted === null) return [];
      const pipeline = emptyPipeline(wanted, services.topics.named(wanted.config.topic), services);
      return [new PipelineReplacement({ pipeline, old: null, wanted, change: BOTH_STAGES })];
    });
  }

  /** Removed pipelines first, then changed ones, each in the order of the flow, so that events in progress still arrive. */
  async #stopOld(replacements: readonly PipelineReplacement[]): Promise<void> {
    const { closing } = this.#services;
    // The handlers share their time, and a generator that hangs must not use it up.
    let usedMs = 0;
    const abortAfter = (ms: number): AbortSignal => AbortSignal.timeout(Math.max(0, Math.ceil(ms - usedMs)));
    for (const replacement of replacements) {
      await replacement.stopSource(RELOAD_TIMEOUT_MS, closing);
      const beganMs = monotonicMs();
      await replacement.stopSink(
        sharedSignal(abortAfter(RELOAD_TIMEOUT_MS), closing),
        abortAfter(RELOAD_TIMEOUT_MS / 2),
      );
      usedMs += monotonicMs() - beganMs;
    }
  }

  /** Gives the remaining topics their new options. */
  async #changeTopics(steps: readonly PlanStep[], checked: CheckedConfig): Promise<void> {
    for (const step of steps) {
      if (step.type !== 'change-topic') continue;
      this.#changedTopics.push(step.topic);
      await this.#changeTopic(step.topic, checked);
    }
  }

  async #changeTopic(name: string, checked: CheckedConfig): Promise<void> {
    const topic = checked.topics.find((one) => one.name === name);
    if (topic === undefined || this.#services.topics.get(name)?.isStored === false) return;
    const { recipe, options } = topic.propagator;
    await recipe.change?.(options, contextOfTopic(topic, this.#services));
  }

  /** Restores everything. Logs what cannot be restored, which stays stopped. */
  async #restore(replacements: readonly PipelineReplacement[], old: CheckedConfig): Promise<void> {
    const services = this.#services;
    const again = { ...services, run: `${services.run}b` };
    const attempt = (what: string, act: () => Promise<void>): Promise<void> => {
      return this.#attempt(`the reload failed, and restoring ${what}`, act);
    };
    const { catalog, config } = this.#running;
    if (this.#isRecorded)
      await attempt('the catalog', async () => await (await catalog.check(config, 'reload')).record());
    for (const topic of this.#changedTopics) await attempt(`topic ${topic}`, () => this.#changeTopic(topic, old));
    for (const replacement of [...replacements].reverse()) {
      await attempt(`pipeline ${replacement.pipeline.name}`, () => replacement.restoreOld(again));
    }
    for (const topic of this.#opened) await attempt(`topic ${topic}`, () => services.topics.remove(topic));
  }

  async #startNew(replacements: readonly PipelineReplacement[], checked: CheckedConfig): Promise<void> {
    const { byName: pipelines, services } = this.#running;
    const known = new Map([...pipelines, ...replacements.map(({ successor }) => [successor.name, successor] as const)]);
    pipelines.clear();
    for (const { config } of checked.pipelines) {
      const pipeline = known.get(config.name);
      if (pipeline !== undefined) pipelines.set(config.name, pipeline);
    }
    this.#running.config = this.#effectiveConfig();
    this.#running.checked = checked;
    services.limiters.configure(this.#running.config.limiters);
    for (const replacement of replacements) replacement.startNew(services);
    // A replaced plugin still gets what was published in its time.
    for (const { feed } of services.topics.all()) feed.flush();
    // The new stages have their stores now, and have had no time for an event.
    this.#running.loader.switchApps();
    for (const replacement of replacements) {
      await this.#attempt(`pipeline ${replacement.pipeline.name} was replaced, and cleaning up`, () =>
        replacement.cleanUp(),
      );
    }
    await this.#attempt('changing the SQL tables', async () => await this.#running.tables?.follow());
    const wanted = new Set([
      ...checked.topics.map(({ name }) => name),
      ...(services.otherPools?.topics ?? []),
      ...[...services.conversions.values()].flatMap(({ topics }) => topics),
      ...checked.pipelines.flatMap(({ config }) => [
        stateTopicOf(config.storedName),
        deadLetterTopicOf(config.storedName),
        replyTopicOf(config.storedName),
      ]),
    ]);
    for (const { name } of services.topics.all()) {
      if (!wanted.has(name)) await this.#attempt(`closing topic ${name}`, () => services.topics.remove(name));
    }
  }

  /** A failure after the commit changes nothing any more: it is only logged. */
  async #attempt(what: string, act: () => Promise<void>): Promise<void> {
    await act().catch((error: unknown) => this.#services.seams.log.warn(`${what} failed: ${String(error)}`));
  }

  #openSchemas(registers: boolean) {
    const { wanted, origin } = this.#options;
    const services = this.#services;
    return schemasOf({ schemas: wanted.schemas, directory: services.directory, origin, services, registers });
  }

  /** The effective configuration from now on. Settings that need a restart keep their old values. */
  #effectiveConfig(): Config {
    const { wanted } = this.#options;
    const { config } = this.#running;
    const known = new Set(config.plugins.map(({ use }) => use));
    const plugins = [...config.plugins, ...wanted.plugins.filter(({ use }) => !known.has(use))];
    return { ...wanted, ensemble: config.ensemble, plugins };
  }

  #problem({ key, expected, found }: Omit<ConfigProblem, 'origin'>): ConfigProblem {
    return { origin: this.#options.origin, key, expected, found };
  }
}

const BOTH_STAGES = { stages: ['source', 'sink'], moves: false } as const;

function named({ pipelines }: CheckedConfig, name: string): CheckedPipeline | null {
  return pipelines.find(({ config }) => config.name === name) ?? null;
}
