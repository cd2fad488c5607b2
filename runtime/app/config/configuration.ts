/**
 * The configuration as you write it: its sections, and types with which an editor explains every setting. All keys are optional except
 * names.
 */

import { type TABLE_SETTINGS, tableName, tableSettings } from '../../../core/events/tables/settings.ts';
import type { ConfiguredPlugin, Plugin } from '../../../core/hooks/define.ts';
import {
  derived,
  type Field,
  type Fields,
  flag,
  json,
  list,
  record,
  textLike,
  type ValuesOf,
  written,
} from '../../../core/kit/fields.ts';
import { ENSEMBLE_SETTINGS, type SERVER_SETTINGS } from '../../ensemble/settings.ts';
import { step } from '../../pipelines/base/config/inline-plugin.ts';
import {
  type GENERATOR_SETTINGS,
  type HANDLER_SETTINGS,
  type HANDLING_SETTINGS,
  inPlace,
  LIMIT_SETTINGS,
  NO_STEP,
  PIPELINE_SETTINGS,
  type PluginConfig,
  plainName,
  STEP_SETTINGS,
  TIMELINE_SETTINGS,
  TOPIC_SETTINGS,
} from '../../pipelines/base/config/pipeline-config.ts';
import { isPlugin } from '../../pipelines/base/plugins/is-plugin.ts';
import { TOPIC_SCHEMA_SETTINGS, type TopicSchemaConfig } from '../../pipelines/base/schemas/schema-settings.ts';

/** A path, a package, or the result of `definePlugin` and similar functions. */
type PluginUse = string | Plugin | ConfiguredPlugin;

const plugin: Field<PluginConfig> = {
  expected: 'a path, a package name, or [path or package, options]',
  schema: () => ({
    anyOf: [{ type: 'string' }, { type: 'array', items: [{ type: 'string' }, {}], minItems: 2, maxItems: 2 }],
  }),
  read(value, path, issues) {
    const [use, options]: readonly unknown[] = Array.isArray(value) && value.length === 2 ? value : [value];
    if (typeof use === 'string' && use !== '') return { use, options };
    if (isPlugin(use)) return { use: use.name, options, inline: use };
    issues.push({ message: `expected ${plugin.expected}, found ${JSON.stringify(value)}`, path });
    return undefined;
  },
};

const znodePath = textLike({ expected: 'the path of a znode, as in /config', pattern: /^(\/[^/]+)+$/ });
const znodeText = textLike({ expected: 'text, the initial data of the znode', pattern: /^/ });

export const SECTIONS = {
  /** For editors. `threadkeeper init` sets it. */
  $schema: derived(json()),
  /**
   * Refuses a change that would repeat events or leave data behind, state on a topic in memory, and a consumer in a pipeline's group. With
   * `false`, these only warn. A removed pipeline may keep its data, unless you set `true` yourself.
   */
  strict: flag(true),
  /** The replicas, their ports, files and limits. */
  ensemble: derived(written(ENSEMBLE_SETTINGS)),
  /** Znodes to create at startup, as strings by path. Existing znodes are never changed. */
  znodes: record(znodeText, znodePath),
  /** Plugins to load before the pipelines, in this order. Each is a path or a package name, or a `[name, options]` pair. */
  plugins: list(inPlace(plugin, NO_STEP)),
  /** Carries the events of every topic that names no propagator: `log` on disk, `kafka` or `memory`. Default: `log`. */
  propagator: derived(step(STEP_SETTINGS)),
  /** Topics by name, with options that mean the same for `log` and `kafka`. A pipeline's topic needs no entry. */
  topics: record(written(TOPIC_SETTINGS), plainName()),
  /** What produces and handles events. An item can also be the path of a module that exports a stream from `definePipeline`. */
  pipelines: list(orPath(inPlace(written(PIPELINE_SETTINGS), {}))),
  /** The schema of each topic's event data, by topic name. */
  schemas: record(written(TOPIC_SCHEMA_SETTINGS), plainName()),
  /** SQL tables by name, for `query` and `query$`. Each is an index of a topic or of state, and is built again when you change it. */
  tables: record(tableSettings(), tableName()),
  /** Limits that handlers, tasks and workflow steps share, by name. They count in each process. */
  limiters: record(written(LIMIT_SETTINGS), plainName()),
  /** Records what happens to each key, for `runtime.timeline` and the web page. */
  timeline: derived(written(TIMELINE_SETTINGS)),
};

/** The sections that a reload can change. */
export const LIVE_SECTIONS = [
  'strict',
  'znodes',
  'plugins',
  'propagator',
  'topics',
  'pipelines',
  'schemas',
  'tables',
  'limiters',
  'timeline',
] as const;

/** The validated content of a file, without defaults. */
export type Sections = NonNullable<ReturnType<typeof CONFIGURATION.read>>;
export const CONFIGURATION = written(SECTIONS);

/**
 * Makes every key optional, at every depth. The compiler accepts any string for an enum value, because TypeScript
 * widens literals in a separate object; they are validated at startup.
 */
type Loose<Value> = Value extends string
  ? Value | (string & Record<never, never>)
  : Value extends readonly (infer Item)[]
    ? readonly Loose<Item>[]
    : Value extends object
      ? { readonly [Key in keyof Value]?: Loose<Value[Key]> | undefined }
      : Value;

/** One key of a section, with its doc comment but a different type. */
type Key<Shape extends Fields, Name extends keyof Shape, Value> = {
  readonly [Same in keyof Pick<Shape, Name>]?: Value | undefined;
};

type Ensemble = typeof ENSEMBLE_SETTINGS;
type Server = ValuesOf<typeof SERVER_SETTINGS>;
type Pipeline = typeof PIPELINE_SETTINGS;
type Handler = typeof HANDLER_SETTINGS;

/** The `ensemble` section of the configuration. */
export interface EnsembleSettings
  extends Loose<Omit<ValuesOf<Ensemble>, 'servers'>>,
    Key<Ensemble, 'servers', readonly (Loose<Server> & Pick<Server, 'id'>)[]> {}

/** A generator, propagator or operator in the configuration: its plugin and its options. */
export interface StepSettings
  extends Pick<ValuesOf<typeof STEP_SETTINGS>, 'use'>,
    Key<typeof STEP_SETTINGS, 'options', unknown> {}

/** A step, or only its `use`. */
type Step = StepSettings | StepSettings['use'];

type GeneratorStep = (StepSettings & Key<typeof GENERATOR_SETTINGS, 'quietMs', number | null>) | StepSettings['use'];

/** An entry of `topics` in the configuration. */
export interface TopicEntry
  extends Loose<Omit<ValuesOf<typeof TOPIC_SETTINGS>, 'propagator'>>,
    Key<typeof TOPIC_SETTINGS, 'propagator', Step> {}

/** An entry of `pipelines` in the configuration. */
export interface PipelineSettings
  extends Pick<ValuesOf<Pipeline>, 'name' | 'topic'>,
    Loose<
      Pick<
        ValuesOf<Pipeline>,
        | 'formerly'
        | 'to'
        | 'inFlightMax'
        | 'overflow'
        | 'overflowMax'
        | 'overflowBytesMax'
        | 'threads'
        | 'stepTimeoutMs'
      >
    >,
    Key<Pipeline, 'generator', GeneratorStep | null>,
    Key<Pipeline, 'propagator', Step>,
    Key<Pipeline, 'operators', readonly Step[]>,
    Key<Pipeline, 'handler', HandlerSettings | HandlerSettings['use'] | null>,
    Key<Pipeline, 'handling', Loose<ValuesOf<typeof HANDLING_SETTINGS>>> {}

/** A pipeline's `handler` in the configuration. */
export interface HandlerSettings
  extends Pick<ValuesOf<Handler>, 'use'>,
    Key<Handler, 'options', unknown>,
    Loose<Omit<ValuesOf<Handler>, 'use' | 'options'>> {}

type Sectioned = typeof SECTIONS;

/** The content of an rc file, or the `config` option of `start`. */
export interface Configuration
  extends Key<Sectioned, '$schema', string>,
    Key<Sectioned, 'strict', boolean>,
    Key<Sectioned, 'ensemble', EnsembleSettings>,
    Key<Sectioned, 'znodes', Readonly<Record<string, string>>>,
    Key<Sectioned, 'plugins', readonly (PluginUse | readonly [use: PluginUse, options: unknown])[]>,
    Key<Sectioned, 'propagator', Step>,
    Key<Sectioned, 'topics', Readonly<Record<string, TopicEntry>>>,
    Key<Sectioned, 'tables', Readonly<Record<string, Loose<ValuesOf<typeof TABLE_SETTINGS>>>>>,
    Key<Sectioned, 'limiters', Readonly<Record<string, Loose<ValuesOf<typeof LIMIT_SETTINGS>>>>>,
    Key<Sectioned, 'timeline', Loose<ValuesOf<typeof TIMELINE_SETTINGS>>>,
    Key<Sectioned, 'pipelines', readonly PipelineSettings[]>,
    Key<
      Sectioned,
      'schemas',
      Readonly<Record<string, Partial<TopicSchemaConfig> & Pick<TopicSchemaConfig, 'schema'>>>
    > {}

/** The configuration of `defineApp`. An entry with the name of one of its handlers needs no `topic` and no `use`. */
export interface AppConfiguration
  extends Omit<Configuration, 'pipelines'>,
    Key<Sectioned, 'pipelines', readonly AppPipeline[]> {}

interface WithDefinitions
  extends Omit<Configuration, 'pipelines'>,
    Key<Sectioned, 'pipelines', readonly (AppPipeline | PluginUse)[]> {}

interface AppPipeline
  extends Omit<PipelineSettings, 'topic' | 'handler'>,
    Key<Pipeline, 'topic', string>,
    Key<Pipeline, 'handler', PipelineSettings['handler'] | Omit<HandlerSettings, 'use'>> {}

/**
 * Returns the configuration unchanged, so that your editor knows its type. Use `export default defineConfig({ … })` in
 * `threadkeeper.config.js` or `.ts`.
 */
export function defineConfig(config: Configuration): Configuration;
/** The same for the configuration of an app. */
export function defineConfig(config: AppConfiguration): AppConfiguration;
/** The same for one whose `pipelines` lists streams from `definePipeline`, or the paths of their modules. */
export function defineConfig<Given extends WithDefinitions>(config: Given): Given;
export function defineConfig(config: WithDefinitions): WithDefinitions {
  return config;
}

/** Only for editors: a path has become an entry before the configuration is read (definitions.ts). */
function orPath<Value>(entry: Field<Value>): Field<Value> {
  return { ...entry, schema: (annotate) => ({ ...entry.schema?.(annotate), type: ['object', 'string'] }) };
}
