/** What the pipelines need of the catalog, which knows the names and places that earlier configurations had (runtime/app/services/catalog). */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { RunExpiry } from '../../../core/events/entries/run-kind.ts';
import type { NameProblem } from '../../../core/events/plan/catalog.ts';
import type { Replier } from '../../../core/events/plan/pools.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import { ConfigError } from '../../../core/kit/errors.ts';
import type { PoolFeederAccess } from '../../streams/feeders/host.ts';
import type { StoredCopy } from '../../streams/inputs/old-merged-topic.ts';
import type { CheckedConfig } from '../base/config/check-pipelines.ts';
import type { Config, PipelineConfig } from '../base/config/pipeline-config.ts';
import type { Pipeline } from './pipeline.ts';

/** `separation`: the reload with which a reprocess ends a merge that its stream no longer needs. */
export type Occasion = 'start' | 'reload' | 'separation';

export interface CatalogAccess {
  /** It also lets a stream go on merging. @throws ConfigError for a name that is in use */
  withStoredNames(config: Config, origin: string): Promise<Config>;
  /** Compares the configuration with what is stored. Changes nothing. */
  check(config: Config, occasion: Occasion): Promise<Admission>;
  /** Where events for this topic go. That is another topic if this one was renamed with its pipeline. */
  currentTopic(topic: string): string;
  /** The topics on Kafka that pipelines have which the configuration lacks. */
  absentTopicsOnKafka(): Promise<readonly string[]>;
  /** @internal Whether another process runs a pipeline that this one runs. */
  runsElsewhere?(pipeline: string): Promise<boolean>;
  /** @internal */
  storedCopy?(config: PipelineConfig): Promise<StoredCopy>;
  /** @internal Only for an app's worker on an external ensemble. */
  readonly pools?: PoolAccess | undefined;
}

/** Takes the data of these pipelines to today's format. @throws ConfigError, before it changes anything */
export type UpgradeData = (wanted: {
  readonly config: Config;
  readonly checked: CheckedConfig;
  readonly hooks: HookTable;
  /** The configuration's name in a refusal. */
  readonly origin: string;
}) => Promise<void>;

/** Brings the stored data of streams into today's form (runtime/app/services/upgrade). */
export interface Converter {
  /** Call it before the stages are created. It notes in `services.conversions` which pipelines have to wait, and writes nothing. */
  check(config: CheckedConfig): Promise<void>;
  /**
   * Call it once the configuration is in the catalog, and before events flow.
   * @param onResumed  gets each pipeline that has waited, once it has its stages
   * @returns what a start should wait for. That needs the lock, takes a few seconds at most, and never rejects
   */
  start(onResumed: (pipeline: Pipeline) => void): Promise<readonly Promise<void>[]>;
  /** Resolves once it has noticed the stop. */
  close(): Promise<void>;
}

/** A pipeline that waits for its conversion has no sink, and reads no input. */
export interface PendingConversion {
  /** Why the last attempt has failed, or null. */
  readonly problem: string | null;
  /** Those that it has opened. */
  readonly topics: readonly string[];
}

/** The pipelines that the app has, whichever pool runs them. */
export interface PoolAccess extends PoolFeederAccess {
  /** Loads what can be asked of any workflow's run, without its definition. */
  parentRules(): Promise<Pick<RunExpiry, 'childrenNeededBy'>>;
  /** The pipeline for which a topic was created before any worker had it. */
  awaitedOn(topic: string): Promise<string | undefined>;
  /** Records such a topic. */
  expect(replier: Replier): Promise<void>;
  /** Visits the events that the pipeline has not settled, at least up to these ends. */
  readUnsettled(
    replier: Replier,
    ends: ReadonlyMap<number, number>,
    visit: (delivery: Delivery) => void,
  ): Promise<void>;
  /** @throws Error unless a live process has done it */
  redrive(redrive: RequestRedrive): Promise<void>;
}

/** Redrives or discards the dead letters of some requests. It is JSON. */
export interface RequestRedrive {
  /** A stored name. */
  readonly replier: string;
  readonly replyIds: readonly unknown[];
  readonly discards: boolean;
}

export interface Admission {
  readonly refusals: readonly NameProblem[];
  readonly warnings: readonly string[];
  /** The stored names of the pipelines that have never run. */
  readonly added: readonly string[];
  /** Call it before events flow. It logs the warnings. */
  record(): Promise<void>;
}

export const ADMITTED: Admission = { refusals: [], warnings: [], added: [], record: async () => {} };

/** For pipelines without a past, as in tests. */
export const NO_CATALOG: CatalogAccess = {
  withStoredNames: async (config) => config,
  check: async () => ADMITTED,
  currentTopic: (topic) => topic,
  absentTopicsOnKafka: async () => [],
};

/** @throws ConfigError with its refusals */
export function admitted(admission: Admission, origin: string): Admission {
  if (admission.refusals.length === 0) return admission;
  throw new ConfigError(admission.refusals.map((refusal) => ({ origin, ...refusal })));
}
