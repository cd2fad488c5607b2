/** What the parts of a runtime have in common. runtime-parts.ts lists them. */

import type { Log } from '../../../kit/logger.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import type { PluginApps } from '../../../pipelines/base/plugins/plugin-apps.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { LoadedConfig } from '../../config/load.ts';
import type { PipelinesHost } from '../../services/health/pipelines-host.ts';
import type { Respond } from '../../services/processes/process-calls.ts';
import type { Claimed } from './stand-in.ts';

export interface Part {
  /** Runs once the earlier parts have started. */
  start?(start: PartStart): Promise<void>;
  /** Runs once the work has ended, and the later parts have stopped. It also runs if `start` has not, or has failed. */
  stop?(): Promise<void>;
  /** The data directory is deleted, and the replicas are gone. From now on, nothing may wait for a commit. `stop` follows. */
  abandon?(): unknown;
}

/** What each part gets, beside the parts that it uses. */
export interface PartContext {
  readonly log: Log;
  /** Aborted once a stop refuses new calls. */
  readonly signal: AbortSignal;
  /** Null until the configuration has taken effect. */
  pipelines(): Pipelines | null;
}

export interface PartStart {
  readonly loaded: LoadedConfig;
  readonly options: StartContext;
  readonly host: PipelinesHost;
  readonly apps: PluginApps;
}

/** Startup options that also apply to configuration files loaded later. */
export interface StartContext {
  /** Set it to false to run only the ensemble. Default true. */
  readonly pipelines?: boolean;
  readonly flags?: Readonly<Record<string, unknown>>;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  /** Called once all pipelines are created and all ports are open, right before the first event. */
  readonly onRunning?: (config: Config, ports: RunningPorts) => void | Promise<void>;
  /** Makes it a stand-in (stand-in.ts). Called when a guest with pipelines wants the data directory. */
  readonly onClaim?: ((what: Claimed) => void) | undefined;
  /** Waits until the ensemble can be used. Default: no wait. */
  readonly whenReached?: (signal: AbortSignal) => Promise<void>;
  /** Called with what the plugins declare, before events flow. It may refuse the start. */
  readonly checkNeeds?: (pipelines: Config['pipelines']) => void;
  /** @internal Loads what responds to processes that lack one of our pipelines. */
  readonly openRelay?: () => Promise<{ readonly respond: Respond }>;
}

/** Ports that open after the ensemble is ready. */
export interface RunningPorts {
  /** The replicas' Kafka ports, in replica order. */
  readonly kafkaPorts: readonly number[];
  /** The URL of the schema registry. Absent if it has no port. */
  readonly registryUrl?: string;
}
