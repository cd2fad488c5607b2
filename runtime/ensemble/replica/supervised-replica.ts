/** The supervisor's options, and its records of the replicas. */

import type { RoleReport } from '../../../core/ensemble/zab/effects.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import type { Log } from '../../kit/logger.ts';
import type { PipelinesReport } from '../admin/metrics/runtime-report.ts';
import type { MemoryHistory } from '../storage/memory-storage.ts';
import type { ReplicaDirectories } from '../storage/replica-place.ts';
import type { SessionSecret } from '../storage/session-secret.ts';
import type { StorageSettings } from '../storage/storage-settings.ts';
import type { ReplicaWorker } from './replica-worker.ts';
import type { RestartPolicy } from './restarts.ts';
import type { StandbyThreads } from './standby-threads.ts';
import type { AdminPorts, ReplicaSettings } from './thread-messages.ts';

export interface SupervisorOptions {
  readonly replicas: readonly {
    readonly id: PeerId;
    /** False for an observer. */
    readonly isVoter: boolean;
    readonly host: string;
    readonly isAdvertised: boolean;
    readonly clientPort: number | null;
    /** The TLS client port, or null. */
    readonly secureClientPort: number | null;
    readonly admin: AdminPorts;
    /** The replica's directories, or null if it runs in memory. */
    readonly place: ReplicaDirectories | null;
  }[];
  readonly threads: StandbyThreads;
  readonly settings: ReplicaSettings;
  readonly storage: StorageSettings;
  /** The snapshot that an in-memory ensemble starts from, or null for an empty tree. */
  readonly history: MemoryHistory | null;
  readonly sessionSecret: SessionSecret | null;
  readonly log: Log;
  /** For the metrics. */
  readonly describePipelines: () => PipelinesReport;
  /** A replica's role or port has changed. */
  readonly onChange: () => void;
  /** A replica failed before the ensemble was ever ready: it cannot start as configured. */
  readonly onStartFailure: (error: Error) => void;
}

/** One replica's role and ports. */
export interface SupervisedReplica {
  readonly id: PeerId;
  readonly role: RoleReport;
  /** Null until the port is open, and always null without one. */
  readonly clientPort: number | null;
  /** The TLS client port. Null until it is open, and always null without TLS. */
  readonly secureClientPort: number | null;
  /** Null if the replica does not listen on this port. */
  readonly adminPort: number | null;
  readonly metricsPort: number | null;
  readonly isAlive: boolean;
}

/** One replica over the lives of all its threads. */
export interface ReplicaSlot
  extends Omit<SupervisorOptions['replicas'][number], 'clientPort' | 'secureClientPort' | 'admin'> {
  readonly index: number;
  readonly wantedPort: number | null;
  readonly wantedSecurePort: number | null;
  readonly restarts: RestartPolicy;
  worker: ReplicaWorker | null;
  /** What its thread is doing before it serves. */
  step: NonNullable<StartingReplica['step']>;
  /** The id of its thread in the operating system; 0: unknown. */
  thread: number;
  /** The log already says that it hangs and is still needed. */
  isHangingLogged: boolean;
  role: RoleReport;
  /** Null until the thread has opened its ports. 0: it has no client port. */
  port: number | null;
  securePort: number | null;
  /** With the ports that the first thread got, which later ones use again. */
  admin: AdminPorts;
  /** It lost acknowledged writes, and has not fetched them from the others yet. */
  hasLostHistory: boolean;
  /** Threads started so far. */
  threadCount: number;
  /** The next thread is its first one since the ensemble began. */
  isFirstThread: boolean;
}

/** What a replica does before it serves, in this order. */
const START_STEPS = {
  load: 'is loading its code',
  recover: 'is reading its files',
  open: 'is opening its ports',
  join: 'is joining the others',
} as const;

export interface StartingReplica {
  readonly id: PeerId;
  /** Null once it is serving. */
  readonly step: keyof typeof START_STEPS | null;
}

interface MachineLoad {
  /** The system's load average of the last minute. */
  readonly average: number;
  readonly processors: number;
}

/** Why a start takes long, for the log. */
export function describeStart(replicas: readonly StartingReplica[], { average, processors }: MachineLoad): string {
  const steps = replicas.flatMap(({ id, step }) => (step === null ? [] : [`replica ${id} ${START_STEPS[step]}`]));
  const why =
    average > processors ? `; the machine is busy (load ${average.toFixed(0)}, processors ${processors})` : '';
  return `still starting: ${steps.join(', ')}${why}`;
}
