/**
 * Loads plugins: from a specifier to hooks registered under the plugin's name.
 *
 * A specifier is a path (relative to the configuration file), a package, or a built-in name. Any failure (missing module, no
 * plugin in it, a throw in `apply`) is a `PluginError`; the process then exits with code 4. Pool threads use the same code
 * to load the plugin of their handler.
 *
 * A reload loads new plugins beside those that run, and loads edited ones again:
 *
 *     beginReload ─▶ load, loadStep ─┬─▶ commitReload     stops the plugins that were replaced
 *                                    └─▶ rollBackReload   stops the new ones and restores the others
 */

import { createRequire, isBuiltin } from 'node:module';
import { isAbsolute, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { secretsOf } from '../../../../core/events/plan/declared-secrets.ts';
import { mergedTopicOf } from '../../../../core/events/plan/outline.ts';
import type { Path } from '../../../../core/events/plan/secrets.ts';
import type { ConfiguredPlugin, Plugin } from '../../../../core/hooks/define.ts';
import { type Deadline, HookTable, type StepKind, type StepTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { Clock, PluginLog } from '../../../../core/hooks/steps.ts';
import { ConfigError, PluginError } from '../../../../core/kit/errors.ts';
import { logPluginErrors } from '../../../events/shared/pipeline-log.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { importDefault } from '../../../kit/default-export.ts';
import { readVersion } from '../../../kit/package-version.ts';
import { awaitPluginHook, importingHandler, reportingImport, reportingWait } from '../../../kit/plugin-phases.ts';
import { builtInUrl } from './built-in.ts';
import { checkOptions, filledOptions, type OptionsLocation } from './check-options.ts';
import { importByName } from './handler-file.ts';
import { isPlugin } from './is-plugin.ts';
import { PluginApps } from './plugin-apps.ts';
import { holdCode, importCode, type PluginSource, readCode, setRole } from './plugin-code.ts';

/** A loaded plugin. */
export interface LoadedPlugin {
  readonly startOn?: string | undefined;
  /** Its name in the configuration. */
  readonly specifier: string;
  readonly source: PluginSource;
  /** Null if the plugin declares no version. */
  readonly version: string | null;
}

interface LoaderOptions {
  /** Directory of the configuration file. */
  readonly directory: string;
  readonly thread: 'main' | 'handler';
  readonly log: PluginLog;
  /** Receives non-fatal hook errors. */
  readonly report: (error: PluginError) => void;
  /** Limits the time that plugins may take in their hooks. Default: no limit. */
  readonly deadline?: Deadline;
  /** Default: those of plugins that are only checked. */
  readonly apps?: PluginApps | undefined;
}

/** Used in configuration errors on handler threads, where the real location is unknown. */
const UNKNOWN_PLACE: OptionsLocation = { origin: 'configuration', key: 'plugins' };

export class PluginLoader {
  readonly hooks: HookTable;
  readonly apps: PluginApps;
  /** By `use`. It only grows, because earlier configurations are shown too, and steps of two kinds may have one name. */
  readonly secrets = new Map<string, readonly Path[]>();
  readonly #options: LoaderOptions;
  /** By name, in load order. */
  #plugins = new Map<string, LoadedPlugin>();
  /** Plugins that run until the process ends: those of the `plugins` list, and propagators, which carry topics. */
  #lasting = new Set<string>();
  /** The loaded and the lasting plugins before the reload, for a rollback. */
  #before: { readonly plugins: ReadonlyMap<string, LoadedPlugin>; readonly lasting: ReadonlySet<string> } = {
    plugins: new Map(),
    lasting: new Set(),
  };
  /** Plugins that steps have used since then. Another plugin of the same name is an error. */
  readonly #used = new Set<string>();

  constructor(options: LoaderOptions) {
    this.#options = options;
    this.hooks = new HookTable(options.report, options.deadline);
    this.apps = options.apps ?? new PluginApps();
  }

  /** Loads a plugin of the `plugins` list. @throws PluginError; ConfigError if its schema rejects the options */
  async load(specifier: string | Plugin, options: unknown, place: OptionsLocation = UNKNOWN_PLACE): Promise<void> {
    const [name, source] =
      typeof specifier === 'string'
        ? [specifier, withCode(specifier, { url: this.#urlOf(specifier), options })]
        : [specifier.name, inlineSource(specifier, options)];
    this.#lasting.add(await this.loadSource(name, source, place));
  }

  /**
   * Loads the plugin of a step, from a path, a built-in or a package, unless a loaded plugin defines the step already.
   * @returns the step's name in the hooks; null if no plugin defines it
   * @throws PluginError when the module cannot be loaded
   */
  async loadStep<Step>(table: StepTable<Step>, use: string | Plugin): Promise<string | null> {
    if (typeof use === 'string' && !isPath(use)) {
      const named = await this.#loadNamedStep(table, use);
      if (named !== null || !this.#isInstalled(use)) return named;
    }
    const place =
      typeof use === 'string' ? { url: this.#urlOf(use), options: undefined } : inlineSource(use, undefined);
    if (place.url.startsWith('file:') && table.kind !== 'propagator') setRole(place.url, 'entry');
    const known = this.#nameOf(place, table.kind);
    const name = await this.#upToDate(known, use, place);
    this.#used.add(name);
    if (table.kind === 'propagator') this.#lasting.add(name);
    // A merge that its stream may not need has another name, so that it hides no built-in generator.
    return [name, mergedTopicOf(name)].find((one) => table.pluginOf(one) !== null) ?? null;
  }

  /** By name, in load order. */
  get plugins(): ReadonlyMap<string, LoadedPlugin> {
    return this.#plugins;
  }

  declareSecrets(use: string, secrets: readonly Path[]): void {
    const all = [...(this.secrets.get(use) ?? []), ...secrets];
    this.secrets.set(use, [...new Map(all.map((path) => [JSON.stringify(path), path])).values()]);
  }

  /** Whether the plugin runs until the process ends, even if its code is edited. */
  isLasting(plugin: string): boolean {
    return this.#lasting.has(plugin);
  }

  /** Begins a reload: plugins can be loaded again. */
  beginReload(): void {
    this.hooks.unseal();
    this.#before = { plugins: new Map(this.#plugins), lasting: new Set(this.#lasting) };
    this.#used.clear();
  }

  /** Moves the subscriptions from the replaced plugins to the new ones in one step, so that no event reaches both. */
  switchApps(): void {
    this.apps.replaceWith(this.#plugins.values());
    this.apps.connect();
  }

  /** Ends the reload and keeps what was loaded since `beginReload`. Never rejects. */
  async commitReload(): Promise<void> {
    this.apps.start();
    for (const [name, plugin] of this.#before.plugins) {
      if (this.#plugins.get(name) !== plugin) await this.hooks.retire(name, { pipelines: [] });
    }
  }

  /** Undoes everything loaded since `beginReload`, except modules, which stay in memory. Never rejects. */
  async rollBackReload(): Promise<void> {
    this.hooks.seal();
    const { plugins, lasting } = this.#before;
    this.apps.keepOnly(plugins.values());
    const loaded = [...this.#plugins].filter(([name, plugin]) => plugins.get(name) !== plugin);
    for (const [name] of loaded.reverse()) await this.hooks.drop(name, { pipelines: [] });
    for (const [name, plugin] of plugins) if (this.#plugins.get(name) !== plugin) this.hooks.bringBack(name);
    this.#plugins = new Map(plugins);
    this.#lasting = new Set(lasting);
  }

  /**
   * @param as  the name to register the plugin under. Default: its own
   * @returns the plugin's name @throws PluginError, with the specifier while the name is still unknown
   */
  async loadSource(
    specifier: string,
    source: PluginSource,
    place: OptionsLocation = UNKNOWN_PLACE,
    as?: string,
  ): Promise<string> {
    const onSecrets = (secrets: readonly Path[]): void => this.declareSecrets(specifier, secrets);
    const warn = (text: string): void => this.#options.log.warn(text);
    const importing = importPlugin(specifier, source, { place, thread: this.#options.thread, onSecrets, warn });
    const { imported, options } = await reportingImport(specifier, importing, warn);
    const plugin = as === undefined ? imported : { ...imported, name: as };
    const { name, version = null } = plugin;
    const other = this.#plugins.get(name);
    if (other !== undefined) {
      const isTaken = this.#lasting.has(name) || this.#used.has(name) || this.#before.plugins.get(name) !== other;
      const advice = 'Streams, handlers and built-in plugins cannot share a name, so rename yours';
      if (isTaken)
        throw new PluginError(name, 'load', new Error(`${specifier} is a second plugin of this name. ${advice}`));
      this.#setAside(name);
    }
    try {
      // A handler thread loads this plugin only. The main thread has checked its requirements.
      if (this.#options.thread === 'main') {
        const loaded = new Map([...this.#plugins].map(([one, { version }]) => [one, version]));
        checkRequirements(plugin, { engine: readVersion(), loaded });
      }
    } catch (cause) {
      throw new PluginError(name, 'load', cause);
    }
    const loaded = { specifier, source: { ...source, options }, version, startOn: plugin.startOn };
    this.#plugins.set(name, loaded);
    await this.#apply(plugin, loaded);
    return name;
  }

  async #apply(plugin: Plugin, loaded: LoadedPlugin): Promise<void> {
    const { name } = plugin;
    const { thread, log } = this.#options;
    const slot = this.apps.add(loaded, name);
    const host = {
      hooks: this.hooks.tapsFor(name, () => slot.control?.problem?.() ?? this.apps.problemOfReplaced(name)),
      thread,
      log,
      get app() {
        return slot.app;
      },
      // A plugin may keep its own value here, such as its web server.
      set app(value) {
        Object.defineProperty(this, 'app', { value, writable: true, enumerable: true, configurable: true });
      },
    };
    try {
      this.hooks.watchResult(name, 'apply', plugin.apply(host));
    } catch (cause) {
      throw new PluginError(plugin.name, 'apply', cause);
    }
    await slot.control?.onApplied?.();
  }

  async #loadNamedStep<Step>(table: StepTable<Step>, use: string): Promise<string | null> {
    const maker = table.pluginOf(use);
    if (maker !== null) {
      this.#used.add(maker);
      return use;
    }
    const url = builtInUrl(table.kind, use);
    if (url === null) return null;
    // A propagator and a handler may share a name such as `log`: hooks and errors have to tell them apart.
    const name = this.#plugins.has(use) ? `${use}-${table.kind}` : use;
    await this.loadSource(use, { url, options: undefined }, UNKNOWN_PLACE, name);
    return use;
  }

  /** The plugin loaded from the same source, or null. */
  #nameOf({ url, inline }: PluginSource, kind: StepKind): string | null {
    for (const [name, { source }] of this.#plugins) {
      if (source.url === url && source.inline === inline) return name;
      // A program that rebuilds its configuration makes a new object of the same propagator. It carries a topic, so it stays.
      const isAgain = inline?.name === name && source.inline !== undefined && this.#before.plugins.has(name);
      if (kind === 'propagator' && isAgain) return name;
    }
    return null;
  }

  /** @returns the known plugin, or a new one if its code has changed */
  async #upToDate(known: string | null, use: string | Plugin, place: PluginSource): Promise<string> {
    if (known !== null && (this.#lasting.has(known) || this.#used.has(known))) return known;
    const source = typeof use === 'string' ? withCode(use, place) : place;
    if (known !== null) {
      if (this.#plugins.get(known)?.source.code?.digest === source.code?.digest) return known;
      this.#setAside(known);
    }
    return await this.loadSource(typeof use === 'string' ? use : use.name, source);
  }

  /** Makes room for a new plugin that may use the same names. */
  #setAside(plugin: string): void {
    this.hooks.setAside(plugin);
    this.#plugins.delete(plugin);
  }

  /** Whether the name is that of a package. Otherwise it is probably a misspelled built-in. */
  #isInstalled(name: string): boolean {
    try {
      return !isBuiltin(name) && this.#urlOf(name).startsWith('file:');
    } catch {
      return false;
    }
  }

  #urlOf(specifier: string): string {
    const { directory } = this.#options;
    if (specifier.startsWith('file:')) return specifier;
    if (isPath(specifier)) return pathToFileURL(resolve(directory, specifier)).href;
    try {
      return pathToFileURL(createRequire(join(directory, 'threadkeeper.config.js')).resolve(specifier)).href;
    } catch {
      // A package that only supports `import` is invisible to require: resolve it from here, as `import` does.
      try {
        return import.meta.resolve(specifier);
      } catch (cause) {
        throw new PluginError(specifier, 'load', cause);
      }
    }
  }
}

/** Whether a specifier is a path, rather than a package or a built-in name. */
export function isPath(specifier: string): boolean {
  return /^\.{0,2}[/\\]/.test(specifier) || specifier.startsWith('file:') || isAbsolute(specifier);
}

/** A path with a query always means the same module, so its code is not tracked. */
function withCode(specifier: string, source: PluginSource): PluginSource {
  const isFile = isPath(specifier) && new URL(source.url).search === '';
  return isFile ? { ...source, code: readCode(source.url) } : source;
}

function inlineSource(inline: Plugin, options: unknown): PluginSource {
  return { url: 'inline:', options, inline };
}

interface Importing {
  readonly place: OptionsLocation;
  readonly thread: LoaderOptions['thread'];
  readonly onSecrets: (secrets: readonly Path[]) => void;
  readonly warn: (text: string) => void;
}

/** @returns the plugin, and its options as handler threads need them */
async function importPlugin(
  specifier: string,
  source: PluginSource,
  { place, thread, onSecrets, warn }: Importing,
): Promise<{ readonly imported: Plugin; readonly options: unknown }> {
  const { options, inline } = source;
  try {
    const exported = inline ?? (await importModule(source, thread, warn));
    const plugin = parsePlugin(typeof exported === 'function' ? exported(options) : exported);
    const secrets = isConfigured(plugin) ? secretsOf(plugin.options) : [];
    if (options !== undefined) onSecrets(secrets);
    if (!isConfigured(plugin)) return { imported: plugin, options };
    const filled = filledOptions(options, secrets, place);
    const checked = await checkOptions({ options: plugin.options, create: () => null }, filled, place);
    return { imported: { ...plugin, apply: (host) => plugin.apply(host, checked) }, options: filled };
  } catch (cause) {
    if (cause instanceof ConfigError) throw cause;
    throw new PluginError(specifier, 'load', cause);
  }
}

/** A handler thread lives as long as its handler, so it imports by the plain URL, with the code that its pipeline started with. */
async function importModule(
  { url, code, pluginName, importer }: PluginSource,
  thread: LoaderOptions['thread'],
  warn: Importing['warn'],
): Promise<unknown> {
  if (thread === 'main') return await (code === undefined ? importDefault(url) : importCode(code, warn));
  if (code !== undefined) holdCode(code);
  return await importingHandler(() =>
    pluginName === undefined ? importDefault(url) : importByName(url, pluginName, importer),
  );
}

function isConfigured(plugin: Plugin | ConfiguredPlugin): plugin is ConfiguredPlugin {
  return 'options' in plugin && plugin.options !== undefined;
}

/** Checks what a module exports. */
function parsePlugin(value: unknown): Plugin | ConfiguredPlugin {
  if (!isPlugin(value))
    throw new TypeError(
      'the default export is not a plugin: expected { name, apply(host) } or a function that returns one',
    );
  if (!/^[\w@][\w./@-]*$/.test(value.name)) throw new TypeError(`"${value.name}" is not a valid plugin name`);
  return value;
}

interface LoadedVersions {
  /** The version of Threadkeeper. */
  readonly engine: string;
  /** Versions of the plugins loaded before, by name; null: the plugin declares none. */
  readonly loaded: ReadonlyMap<string, string | null>;
}

type Requirements = Pick<Plugin, 'engine' | 'requires'>;

/**
 * Checks whether a plugin may be loaded: it must support this version of Threadkeeper, and the plugins that it requires must
 * have been loaded before it. Ranges are npm's (`^0.3.0`, `>=1 <3`, `*`); a pre-release of a version counts as that version.
 * @throws Error that says what is missing, and which version is there instead
 */
export function checkRequirements(
  { engine, requires = {} }: Requirements,
  { engine: own, loaded }: LoadedVersions,
): void {
  if (engine !== undefined && !isIn(own, engine, 'engine')) {
    throw new Error(`it needs threadkeeper ${engine}, and this is ${own}`);
  }
  for (const [name, range] of Object.entries(requires)) {
    const version = loaded.get(name);
    if (version === undefined) throw new Error(`it requires plugin ${name}: list ${name} before it in \`plugins\``);
    if (range === '*') continue;
    if (version === null) throw new Error(`it requires plugin ${name} ${range}, which declares no version`);
    if (!isIn(version, range, `requires.${name}`)) {
      throw new Error(`it requires plugin ${name} ${range}, and ${version} is loaded`);
    }
  }
}

function isIn(version: string, range: string, key: string): boolean {
  // Loaded on demand: semver has 47 files, and few plugins require a version.
  const semver: typeof import('semver') = createRequire(import.meta.url)('semver');
  if (semver.validRange(range) === null) throw new Error(`${key}: "${range}" is not a valid version range`);
  return semver.satisfies(semver.coerce(version) ?? version, range);
}

export const PLUGIN_DEADLINES_MS = Object.freeze({
  init: 30_000,
  start: 30_000,
  drain: 10_000,
  stop: 5000,
  health: 1000,
});

/**
 * A loader for the plugins of pipelines on the main thread, where hooks have deadlines.
 * By default, it logs the hook failures that stop nothing.
 */
export function mainThreadLoader(
  directory: string,
  { clock, log }: Seams,
  { report = logPluginErrors(log), apps }: Partial<Pick<LoaderOptions, 'report' | 'apps'>> = {},
): PluginLoader {
  return new PluginLoader({ directory, thread: 'main', log, report, apps, deadline: pluginDeadline(clock, log) });
}

/** Limits the time of each lifecycle hook of a plugin: a plugin that hangs is named, and blocks neither the start nor the stop. */
export function pluginDeadline(clock: Clock, log?: PluginLog): Deadline {
  return async (work, hook, plugin) => {
    const over = new AbortController();
    const ms = PLUGIN_DEADLINES_MS[hook];
    const late = clock.wait(ms, over.signal).then(() => {
      throw new Error(`it did not finish within ${ms} ms`);
    });
    try {
      const inTime = Promise.race([awaitPluginHook(work), late]);
      if (hook !== 'init' && hook !== 'start') return await inTime;
      return await reportingWait(inTime, (seconds) =>
        log?.warn(`still waiting for the hook ${hook} of plugin ${plugin} after ${seconds} s`),
      );
    } finally {
      // The wait ends with the race; its rejection means nothing then.
      late.catch(() => {});
      over.abort(new Error('in time'));
    }
  };
}
