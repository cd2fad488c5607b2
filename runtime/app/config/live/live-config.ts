/**
 * Changes the configuration of a running process while events flow: plans, applies, records and rolls back.
 *
 *     file, content or history entry ─▶ checked as at a start ─▶ plan ─▶ reload, which also records it
 *
 * Only one change runs at a time. A concurrent change is rejected, and so is one that was planned against an older
 * configuration. Relative paths always resolve against the process's own configuration file. Changes that need a
 * restart are reported, not applied.
 *
 * If several processes share the configuration, the others follow the one that applies a change (`follow`). One that cannot, for example
 * because a plugin is missing on its machine, keeps its configuration and logs the reason. Where authentication is configured, a stored
 * configuration is loaded only if nobody else could have written it.
 *
 * An app's settings belong to its code. So its processes follow what you apply, but not what another version has started with, or
 * what you apply to another pool.
 */

import { hash } from 'node:crypto';
import { resolve } from 'node:path';
import { type DeclaredSecrets, secretsIn } from '../../../../core/events/plan/declared-secrets.ts';
import type { Plan } from '../../../../core/events/plan/plan.ts';
import { redact, shown } from '../../../../core/events/plan/redaction.ts';
import { asWritten, changedSettings, type SettingChange } from '../../../../core/events/plan/written-settings.ts';
import { asError, ConfigError } from '../../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { EventZnodes, type ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import { seamsWith } from '../../../events/shared/seams.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { userName } from '../../../kit/user-name.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import { type KeptModule, restartFor } from '../../../pipelines/base/plugins/plugin-code.ts';
import { isPath } from '../../../pipelines/base/plugins/plugin-loader.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { OwnZnodes } from '../access/own-znodes.ts';
import { fileError } from '../file-content.ts';
import { readConfigFile } from '../find.ts';
import { kindOfFile } from '../kind-of-file.ts';
import { type LoadedConfig, type LoadOptions, loadConfig } from '../load.ts';
import { shownConfig } from '../shown.ts';
import {
  AUTHOR_CHARACTERS_MAX,
  COMMENT_CHARACTERS_MAX,
  type ConfigEntry,
  type ConfigSections,
  DEPLOY_COMMENTS,
  type EntryHead,
  entryOf,
  handlersIn,
  isDeploy,
  isEntryOf,
  parseEntry,
  sectionsOf,
} from './config-entry.ts';
import {
  APPLIED_PATH,
  type Applied,
  ConfigConflictError,
  ConfigHistory,
  HISTORY_MAX,
  HISTORY_PATH,
} from './config-history.ts';

interface LiveConfigOptions {
  readonly pipelines: Pipelines;
  readonly znodes: EventZnodes;
  readonly own: Pick<OwnZnodes, 'claim' | 'readTrusted'>;
  /** The configuration that the process started with. */
  readonly loaded: LoadedConfig;
  /** The flags, environment and working directory at startup. They apply to every file. */
  readonly start: Pick<LoadOptions, 'flags' | 'env' | 'cwd'>;
  /** Creates the configured znodes that don't exist yet. */
  readonly seed: (znodes: Config['znodes']) => Promise<void>;
  readonly log: Log;
  /** The default author: the user who runs the process. */
  readonly author: string;
  /** Milliseconds since 1970. */
  readonly nowMs: () => number;
  /** Whether other processes run the same configuration. */
  readonly isShared: boolean;
  /** Called after the running pipelines have changed. */
  readonly onReload: () => void | Promise<void>;
  /** Aborted when the process stops. */
  readonly signal?: AbortSignal;
}

/** The configuration that a process runs. */
export interface ConfigCondition {
  /** The configuration's number, or 0 if none was recorded. */
  readonly number: number;
  /** Why the process could not apply a newer configuration, or null. */
  readonly problem: string | null;
}

/** A configuration file or its content. With neither, the file that the process started with is used. */
export interface ConfigSource {
  readonly file?: string;
  readonly content?: unknown;
}

/** Options for applying a configuration: the version that it must replace, and what the history records. */
export interface Applying {
  /**
   * The configuration number that you planned against. If another one is running, the change fails with a conflict.
   * Default: no check.
   */
  readonly expected?: number;
  /** At most 100 characters. Default: the user who runs the process. */
  readonly author?: string;
  /** At most 500 characters. Default: none. */
  readonly comment?: string;
}

/** What applying a configuration would change. */
export interface ConfigPlan extends Plan {
  /** The number of the running configuration, or 0 if none was recorded. */
  readonly number: number;
  /** The planned configuration's file, or another name for its source. */
  readonly origin: string;
}

/** @internal A plan for a person to confirm. */
export interface ReviewedPlan extends ConfigPlan {
  readonly changes: readonly SettingChange[];
  /** Identifies the settings and the steps, for `applyReviewed`. */
  readonly fingerprint: string;
}

/** @internal Also a number of the history. */
export interface ReviewedSource extends ConfigSource {
  readonly to?: number;
}

/** The result of applying a configuration. */
export interface AppliedConfig extends ConfigPlan {
  /** False if there was nothing to change. `number` then identifies the running configuration. */
  readonly changed: boolean;
}

/** A configuration that could be applied. */
interface CandidateConfig {
  readonly config: Config;
  readonly sections: ConfigSections;
  readonly origin: string;
  /** What needs a restart, because imports of its file were not read again. */
  readonly kept?: readonly string[];
  readonly warnings?: readonly string[];
}

/** Plans, applies and rolls back the configuration of a running process. Get it from `runtime.liveConfig`. */
export class LiveConfig {
  readonly #options: LiveConfigOptions;
  readonly #history: ConfigHistory;
  /** The running configuration, with its secrets. */
  #sections: ConfigSections;
  /** The configurations that ran before it, for the URLs and headers of a rollback. */
  #earlier: readonly ConfigSections[] = [];
  /** The placeholders of all loaded configurations. */
  readonly #placeholders: Map<string, string>;
  /** The number of the one being applied; null: none is. */
  #applying: number | null = null;
  /** The number of the next one, as far as this process knows. */
  #next = 1;
  #adjust: LoadedConfig['adjust'];
  /** The change that is being applied. Never rejects. */
  #underWay: Promise<unknown> = Promise.resolve();
  #condition: ConfigCondition = { number: 0, problem: null };

  constructor(options: LiveConfigOptions) {
    this.#options = options;
    this.#history = new ConfigHistory(options.znodes);
    this.#sections = options.loaded.sections;
    this.#adjust = options.loaded.adjust;
    this.#placeholders = new Map(options.loaded.placeholders);
  }

  /** The file that the process started with, or null. */
  get file(): string | null {
    return this.#options.loaded.file;
  }

  /** The running configuration without secrets, and the origin of each setting. */
  get inForce() {
    const { loaded, pipelines } = this.#options;
    const config = shownConfig(pipelines.config, this.#placeholders, pipelines.loader.secrets);
    const secrets = secretsIn(this.#sections, this.#secrets);
    const { hidden } = redact(this.#sections, secrets);
    const said = asWritten(shown(this.#sections, [], secrets));
    return { file: loaded.file, config, origins: loaded.origins, said, hidden };
  }

  /** Returns an applied configuration, without its secrets. @throws RangeError if the number is not in the history */
  async entry(number: number): Promise<ConfigEntry> {
    return await this.#history.entry(number);
  }

  /** Also by `use` as it is written, which may have variables. */
  get #secrets(): DeclaredSecrets {
    const all = [...this.#options.pipelines.loader.secrets];
    return new Map([...all, ...all.map(([use, paths]) => [this.#placeholders.get(use) ?? use, paths] as const)]);
  }

  /** @internal */
  get condition(): ConfigCondition {
    return this.#condition;
  }

  /** Returns what `apply` would do, without changing anything. @throws ConfigError or PluginError, as at startup */
  async plan(source: ConfigSource = {}): Promise<ConfigPlan> {
    checkOptionNames('plan', source, ['file', 'content']);
    return await this.#planOf(await this.#load(source));
  }

  /**
   * Applies a configuration atomically. Resolves once it is recorded and events are flowing.
   * @throws ConfigError, PluginError, ConfigConflictError or Error, with the old configuration still running
   */
  async apply(source: ConfigSource = {}, applying: Applying = {}): Promise<AppliedConfig> {
    checkOptionNames('apply', source, ['file', 'content']);
    checkOptionNames('apply', applying, ['expected', 'author', 'comment']);
    return await this.applyReviewed(source, applying, null);
  }

  /** @internal Like `plan` or `planRollback`, with each setting's old and new value. */
  async review(source: ReviewedSource): Promise<ReviewedPlan> {
    const wanted = await this.#reviewed(source);
    const plan = await this.#planOf(wanted);
    const [running, next] = [this.#sections, wanted.sections].map((one) => entryOf(one, this.#secrets).config);
    return { ...plan, changes: changedSettings(running, next), fingerprint: this.#fingerprintOf(wanted, plan) };
  }

  /** @internal Like `apply` or `rollback`. With a fingerprint, it refuses a file or code that has changed since the review. */
  async applyReviewed(source: ReviewedSource, applying: Applying, fingerprint: string | null): Promise<AppliedConfig> {
    const { comment = source.to === undefined ? '' : `rollback to ${source.to}` } = applying;
    const apply = async (last: Applied) =>
      await this.#apply(await this.#reviewed(source), last, { ...applying, comment }, fingerprint);
    return await this.#alone(apply, applying.expected);
  }

  #reviewed({ to, ...source }: ReviewedSource): Promise<CandidateConfig> {
    return to === undefined ? this.#load(source) : this.#entry(to);
  }

  #fingerprintOf({ sections }: CandidateConfig, { steps }: Plan): string {
    return hash('sha256', JSON.stringify([entryOf(sections, this.#secrets).digest, steps]));
  }

  /** @internal Applies a later evaluation of `defineApp`. */
  async applyLoaded({ config, sections, file, placeholders, adjust }: LoadedConfig): Promise<void> {
    for (const [filled, written] of placeholders) this.#placeholders.set(filled, written);
    const wanted = { config, sections, origin: file ?? 'the program' };
    const { restart } = await this.#alone((last) => this.#apply(wanted, last, { comment: DEPLOY_COMMENTS.reload }));
    this.#adjust = adjust;
    if (restart.length > 0) this.#options.log('warn', `restart the process to apply ${restart.join(', ')}`);
  }

  /**
   * Reapplies an earlier configuration under a new number.
   * @throws RangeError if the number is not in the history, or the errors of `apply`
   */
  async rollback(number: number, applying: Applying = {}): Promise<AppliedConfig> {
    checkOptionNames('rollback', applying, ['expected', 'author', 'comment']);
    return await this.applyReviewed({ to: number }, applying, null);
  }

  /**
   * Returns what `rollback` would do, without changing anything.
   * @throws RangeError if the number is not in the history, or the errors of `plan`
   */
  async planRollback(number: number): Promise<ConfigPlan> {
    return await this.#planOf(await this.#entry(number));
  }

  /** The last 50 applied configurations, newest first. */
  history(): Promise<readonly EntryHead[]> {
    return this.#history.list();
  }

  /**
   * Applies the configuration that another process has applied. Never rejects: `condition` and the log show the outcome.
   * @param data  the data of the znode that holds the latest configuration, or null
   * @internal
   */
  async follow(data: Uint8Array | null): Promise<void> {
    if (data === null || data.length === 0) return;
    // This process records its own changes before they run.
    while (this.#applying !== null) await this.#underWay;
    const following = this.#follow(data);
    this.#underWay = following;
    await following;
  }

  /**
   * Records the startup configuration if it differs from the last applied one. With other processes, it does so only if
   * that configuration was never applied before: a machine that returns with an old file must not undo later changes.
   * Never rejects.
   * @internal
   */
  async recordStart(): Promise<void> {
    const { log, loaded, isShared, own } = this.#options;
    const origin = loaded.file ?? 'the configuration of the program';
    try {
      await this.#scrubHistory();
      const last = await this.#history.applied();
      this.#next = last.next;
      const { digest } = entryOf(this.#sections, this.#secrets);
      if (last.entry !== null && (last.entry.isUntrusted || (await own.readTrusted(APPLIED_PATH)) === null)) {
        await own.claim();
        await this.#append(this.#sections, last, { comment: DEPLOY_COMMENTS.start });
        log('warn', `${untrusted(last.entry.number)}; ${origin} runs as number ${last.next}`);
        return;
      }
      if (last.entry?.digest === digest) this.#condition = { number: last.entry.number, problem: null };
      if (last.entry?.digest === digest || (last.entry === null && isBare(loaded.config))) return;
      const earlier = isShared ? (await this.#replaced()).find((entry) => entry.digest === digest) : undefined;
      // Another process has just recorded the same, which `follow` will find.
      if (earlier !== undefined && earlier.number >= last.next) return;
      if (earlier !== undefined && last.entry !== null) {
        const since = `configuration ${earlier.number}, and ${last.entry.number} was applied since, which runs`;
        log('warn', `${origin} is ${since}: to go back to the file, use config apply`);
        return;
      }
      await this.#append(this.#sections, last, { comment: DEPLOY_COMMENTS.start });
      if (last.entry === null) return;
      log(
        'info',
        `${origin} differs from configuration ${last.entry.number}, which was applied last; it runs as number ${last.next}`,
      );
    } catch (error) {
      // Another process started at the same time and recorded its own file, which `follow` will apply.
      if (isShared && error instanceof ConfigConflictError) return;
      log('warn', `the configuration was not recorded: ${String(error)}`);
    }
  }

  async #scrubHistory(): Promise<void> {
    const { own, log } = this.#options;
    const numbers = await this.#history.scrub(this.#secrets, async (path) => (await own.readTrusted(path)) !== null);
    if (numbers.length === 0) return;
    const advice = 'change those passwords and tokens, because old transaction logs and backups still have them';
    log('warn', `removed secrets from the stored configurations ${numbers.join(', ')}: ${advice}`);
  }

  /** The entries that a start must not bring back. An app that starts with those of an earlier deploy has been rolled back. */
  async #replaced(): Promise<readonly EntryHead[]> {
    const all = await this.#history.list();
    const deploy = this.#adjust === undefined ? -1 : all.findIndex(isDeploy);
    return deploy < 0 ? all : all.slice(0, deploy + 1);
  }

  async #follow(data: Uint8Array): Promise<void> {
    const { log } = this.#options;
    let number = 0;
    try {
      number = parseEntry(APPLIED_PATH, data).number;
      if (number <= this.#condition.number) return;
      this.#applying = number;
      const entry = await this.#trusted(APPLIED_PATH, number);
      number = entry.number;
      if (this.#adjust !== undefined && isDeploy(entry) && !isEntryOf(entry, this.#options.loaded.sections))
        return log(
          'info',
          `another version of the app has started with configuration ${number}; this process keeps its own`,
        );
      if (await this.#isOfOtherPool(entry))
        return log('info', `configuration ${number} is for processes with other handlers; this process keeps its own`);
      const wanted = await this.#followed(entry);
      const plan = await this.#planned(wanted);
      if (plan.steps.length > 0) await this.#reload(wanted, plan);
      this.#adopt(wanted.sections);
      this.#next = number + 1;
      this.#condition = { number, problem: null };
      if (plan.steps.length > 0) log('info', `runs configuration ${number}, which ${entry.author} applied elsewhere`);
    } catch (error) {
      // In a rolling deploy, the old process often stops while it follows the new one.
      if (this.#options.signal?.aborted) return;
      const { message } = asError(error);
      this.#condition = { ...this.#condition, problem: `cannot run configuration ${number}: ${message}` };
      log('error', `cannot run configuration ${number}, keeping ${this.#condition.number}: ${message}`);
    } finally {
      this.#applying = null;
    }
  }

  /** Whether it differs from this process in a handler that some process has started with. Following it would move jobs, or reset settings. */
  async #isOfOtherPool(entry: ConfigEntry): Promise<boolean> {
    if (this.#adjust === undefined) return false;
    const [own, applied] = [handlersIn(entryOf(this.#sections)), handlersIn(entry)];
    const different = [...own, ...applied].filter((name) => own.includes(name) !== applied.includes(name));
    if (different.length === 0) return false;
    const deployed = (await this.#history.entries()).filter(isDeploy).flatMap(handlersIn);
    return different.some((name) => deployed.includes(name));
  }

  /** Taken from the file of this process if both are the same, because the file also has the secrets. */
  async #followed(entry: ConfigEntry): Promise<CandidateConfig> {
    const own = this.file === null ? null : await this.#load({}).catch(() => null);
    if (own !== null && isEntryOf(entry, own.sections)) return own;
    // A new process of this pool records the same again if another pool has started since. An entry lacks the code of its jobs.
    if (isEntryOf(entry, this.#sections))
      return {
        config: this.#options.pipelines.config,
        sections: this.#sections,
        origin: `configuration ${entry.number}`,
      };
    return await this.#wantedBy(entry, own === null ? [] : [own.sections]);
  }

  async #compare({ config, origin, kept = [], warnings: own = [] }: CandidateConfig): Promise<Plan> {
    const plan = await this.#options.pipelines.plan(config, origin);
    const warnings = [...(plan.warnings ?? []), ...own];
    return { ...plan, restart: [...new Set([...plan.restart, ...kept])], ...(warnings.length > 0 && { warnings }) };
  }

  async #planOf(wanted: CandidateConfig): Promise<ConfigPlan> {
    const { entry } = await this.#history.applied();
    const plan = await this.#compare(wanted);
    const isDropped = plan.steps.length > 0 && (await this.#isDroppedByRestart(wanted));
    const source = this.#adjust === undefined ? (this.file ?? 'its program') : 'its code';
    const dropped = `the next restart drops this change, because the process starts from ${source}: make it there too`;
    return {
      ...plan,
      ...(isDropped && { warnings: [...(plan.warnings ?? []), dropped] }),
      number: entry?.number ?? 0,
      origin: wanted.origin,
    };
  }

  /** Only processes that share a configuration start with the one that was applied last. */
  async #isDroppedByRestart({ sections, origin }: CandidateConfig): Promise<boolean> {
    if (this.#options.isShared || origin === this.file) return false;
    const start = (this.file === null ? null : await this.#load({}).catch(() => null)) ?? this.#options.loaded;
    return entryOf(sections, this.#secrets).digest !== entryOf(start.sections, this.#secrets).digest;
  }

  async #apply(
    wanted: CandidateConfig,
    last: Applied,
    applying: Applying,
    fingerprint: string | null = null,
  ): Promise<AppliedConfig> {
    const { sections, origin } = wanted;
    const plan = await this.#planned(wanted);
    if (fingerprint !== null && fingerprint !== this.#fingerprintOf(wanted, plan))
      throw new ConfigConflictError(
        last.entry?.number ?? 0,
        `stays, because ${origin} has changed since it was planned`,
      );
    if (plan.steps.length === 0) return { ...plan, number: last.entry?.number ?? 0, origin, changed: false };
    await this.#reload(wanted, plan, () => this.#append(sections, last, applying));
    this.#adopt(sections);
    return { ...plan, number: last.next, origin, changed: true };
  }

  #adopt(sections: ConfigSections): void {
    this.#earlier = [this.#sections, ...this.#earlier].slice(0, HISTORY_MAX);
    this.#sections = sections;
  }

  /** @throws ConfigError for changes that need a restart */
  async #planned(wanted: CandidateConfig): Promise<Plan> {
    const { origin } = wanted;
    const plan = await this.#compare(wanted);
    if (plan.refusals.length > 0) throw new ConfigError(plan.refusals.map((refusal) => ({ origin, ...refusal })));
    return plan;
  }

  async #reload({ config, origin }: CandidateConfig, { steps }: Plan, commit = async () => {}): Promise<void> {
    const { pipelines, seed, onReload } = this.#options;
    const fresh = steps.flatMap((step) => (step.type === 'create-znode' ? step.path : []));
    await seed(Object.fromEntries(fresh.map((path) => [path, config.znodes[path] ?? ''])));
    await pipelines.reload({ wanted: config, origin, commit });
    await onReload();
  }

  async #append(sections: ConfigSections, last: Applied, applying: Applying): Promise<void> {
    const { author = this.#options.author, comment = '' } = applying;
    const time = new Date(this.#options.nowMs()).toISOString();
    const told = { author: author.slice(0, AUTHOR_CHARACTERS_MAX), comment: comment.slice(0, COMMENT_CHARACTERS_MAX) };
    await this.#history.append({ number: last.next, time, ...told, ...entryOf(sections, this.#secrets) }, last);
    this.#next = last.next + 1;
    this.#condition = { number: last.next, problem: null };
  }

  /** Allows one change at a time, and only against the expected configuration. */
  async #alone(apply: (last: Applied) => Promise<AppliedConfig>, expected?: number): Promise<AppliedConfig> {
    if (this.#applying !== null) throw new ConfigConflictError(this.#applying, 'is being applied');
    this.#applying = this.#next;
    const check = async (): Promise<AppliedConfig> => {
      await this.#options.own.claim();
      const last = await this.#history.applied();
      this.#applying = last.next;
      const number = last.entry?.number ?? 0;
      if (expected !== undefined && expected !== number) {
        throw new ConfigConflictError(number, `was applied since this was planned, against ${expected}`);
      }
      return await apply(last);
    };
    const applied = check().finally(() => {
      this.#applying = null;
    });
    this.#underWay = applied.catch(() => {}); // the caller gets the error
    return await applied;
  }

  async #entry(number: number): Promise<CandidateConfig> {
    // It says which numbers are kept, if this one is not.
    await this.#history.entry(number);
    const wanted = await this.#wantedBy(await this.#trusted(`${HISTORY_PATH}/${number}`, number));
    return { ...wanted, warnings: unrestoredCode(wanted.config) };
  }

  async #trusted(path: string, number: number): Promise<ConfigEntry> {
    const data = await this.#options.own.readTrusted(path);
    const entry = data === null ? null : parseEntry(path, data);
    if (entry === null || entry.isUntrusted) throw new Error(`${untrusted(number)}: apply a file instead`);
    return entry;
  }

  async #wantedBy(entry: ConfigEntry, others: readonly ConfigSections[] = []): Promise<CandidateConfig> {
    const origin = `configuration ${entry.number}`;
    const content = sectionsOf(entry, this.#sections, [...others, ...this.#earlier]);
    return this.#withRunningEnsemble(await this.#complete(content, origin));
  }

  /** For an entry or content without settings of the ensemble: those stay as they are. */
  #withRunningEnsemble(wanted: CandidateConfig): CandidateConfig {
    return { ...wanted, config: { ...wanted.config, ensemble: this.#options.pipelines.config.ensemble } };
  }

  async #load({ file, content }: ConfigSource): Promise<CandidateConfig> {
    const { loaded, start, pipelines, log } = this.#options;
    if (content !== undefined) {
      const wanted = await this.#complete(content, 'the program');
      return propertiesOf(content).ensemble === undefined ? this.#withRunningEnsemble(wanted) : wanted;
    }
    const path = file === undefined ? loaded.file : resolve(start.cwd, file);
    if (path === null) throw new Error('the process was started without a configuration file: name one');
    if (kindOfFile(path) === 'zoo.cfg')
      throw fileError(path, { expected: 'an rc file: a zoo.cfg has no pipelines', found: 'a zoo.cfg' });
    const kept = new Set<string>();
    const onKept = (module: KeptModule): void => void kept.add(restartFor(module, loaded.directory));
    const reading = { isAgain: true, directory: loaded.directory, lasting: pipelines.lastingPlugins, onKept, log };
    const found = await readConfigFile(path, reading);
    if (found === null) throw fileError(path, { expected: 'a property "threadkeeper" in it', found: 'nothing' });
    return { ...(await this.#complete(found.content ?? {}, path)), kept: [...kept] };
  }

  async #complete(content: unknown, origin: string): Promise<CandidateConfig> {
    const { loaded, start } = this.#options;
    const source = { inline: content, origin, directory: loaded.directory, adjust: this.#adjust };
    const { config, sections, placeholders } = await loadConfig({ ...start, ...source });
    for (const [filled, written] of placeholders) this.#placeholders.set(filled, written);
    return { config, sections, origin };
  }
}

/** The history has only the paths of code. */
function unrestoredCode({ pipelines }: Config): readonly string[] {
  const names = pipelines.flatMap(({ name, generator, operators, handler }) =>
    [generator, ...operators, handler].some((step) => step !== null && (step.inline !== undefined || isPath(step.use)))
      ? name
      : [],
  );
  if (names.length === 0) return [];
  return [
    `a rollback restores settings, and not the code of ${names.join(', ')}. If you have changed that too, restore its files, and run config apply or restart`,
  ];
}

function untrusted(number: number): string {
  return `others could have written configuration ${number}, because its znode was open to them`;
}

/** Whether there is nothing to change at runtime. A plain ensemble then writes no znodes of its own. */
function isBare({ plugins, topics, pipelines, schemas }: Config): boolean {
  return plugins.length + pipelines.length + Object.keys({ ...topics, ...schemas }).length === 0;
}

interface OpenOptions extends Omit<LiveConfigOptions, 'znodes' | 'author' | 'nowMs'> {
  readonly znodes: ZnodesWithChildren;
  /** Aborted at the end of the process, so that nothing waits for the ensemble. */
  readonly signal: AbortSignal;
}

/** Opens the live configuration after the start of the pipelines, and records the configuration of the start. */
export async function openLiveConfig({ znodes, signal, ...options }: OpenOptions): Promise<LiveConfig> {
  const live = new LiveConfig({
    ...options,
    signal,
    znodes: new EventZnodes(znodes, seamsWith(options.log), signal),
    author: userName(),
    nowMs: wallMs,
  });
  await live.recordStart();
  return live;
}
