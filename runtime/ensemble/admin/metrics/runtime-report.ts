/**
 * The main thread's report on threads, pipelines and the event log, which a replica needs for its metrics and
 * `/readyz`.
 */

import type { JudgedFinding } from '../../../../core/kit/findings/finding.ts';
import type { PeerId } from '../../../../core/kit/ids.ts';

/**
 * A generator's state. The generator itself reports `degraded` (still generating) and `failing` (retrying). `ended` and
 * `failed` (it threw) are final. `standby` means that another process runs it, and this one is ready to take over.
 */
export type GeneratorState = 'running' | 'degraded' | 'failing' | 'ended' | 'failed' | 'standby' | 'no generator';

export interface RuntimeReport {
  readonly replicas: readonly {
    readonly id: PeerId;
    readonly isAlive: boolean;
    /** The number of threads that were replaced after they exited. */
    readonly restarts: number;
  }[];
  readonly pipelines: readonly {
    readonly name: string;
    readonly topic: string;
    readonly generator: GeneratorState;
    readonly generatorProblem: string | null;
    readonly generated: number;
    readonly inFlight: number;
    readonly handled: number;
    readonly retried: number;
    readonly deadLetters: number;
    readonly dropped: number;
    /** By cause. */
    readonly discarded?: Readonly<Record<string, number>>;
    readonly steps?: readonly StepReport[];
    readonly eventTime?: readonly TimeReport[];
    readonly skipped: number;
    readonly expired: number;
    readonly cancelled: number;
    readonly duplicates: number;
    readonly fenced: number;
    readonly delayed: number;
    readonly parked: number;
    readonly threadRestarts: number;
    readonly slots: number;
    readonly running: number;
    readonly retrying: number;
    readonly stored: number;
    readonly keys: number;
    readonly timers: number;
    readonly problemKeys?: number;
    readonly failedKeys?: number;
    readonly tasks?: Readonly<
      Record<'running' | 'waiting' | 'failed', number> & Partial<Record<'calls' | 'callsMs', number>>
    >;
    readonly work: Readonly<Record<'delayed' | 'running' | 'failed', number>> & WaitingWork;
    readonly signs?: {
      readonly merge?: MergeReport | undefined;
      readonly withSteps?: readonly { readonly topic: string; readonly count: number }[] | undefined;
    };
    readonly heldKeys?: number;
    readonly storeBytes: number;
    readonly oldestMs: number | null;
    readonly calls: number;
    readonly callsMs: number;
    readonly partitions?: { readonly loadedShare?: number };
    /** Why it is stalled. */
    readonly stall: { readonly cause: string; readonly detail: string } | null;
  }[];
  readonly topics: readonly {
    readonly name: string;
    readonly published: number;
    readonly dropped: number;
  }[];
  /** The lag of groups on external brokers, for the partitions that this process reads. */
  readonly brokerLags?: readonly { readonly group: string; readonly topic: string; readonly lag: number }[];
  /** Absent until something uses the event log. */
  readonly eventLog?: EventLogReport;
  /** The disk, while no event log reports it. */
  readonly storeDisk?: DiskStatus | undefined;
  /** Absent without `ensemble.backup`. */
  readonly backup?: BackupStatus;
  readonly attempts?: AttemptsReport | undefined;
  /** The SQL tables, and the dearest statements on them. */
  readonly tables?: readonly ({ readonly name: string } & Readonly<Record<'rows' | 'bytes' | 'lag', number>>)[];
  readonly statements?: readonly { readonly sql: string; readonly runs: number; readonly totalMs: number }[];
  readonly findings?: readonly JudgedFinding[];
}

/** An operator, or a step of a stream. */
export interface StepReport {
  readonly name: string;
  readonly in: number;
  readonly out: number;
  readonly discarded: Readonly<Record<string, number>>;
  readonly state?: { readonly entries: number; readonly bytes: number } | null;
}

/** The event time of one operator in one partition. */
export interface TimeReport extends Readonly<Record<'watermarkMs' | 'newestMs' | 'nextCloseMs', number | null>> {
  readonly partition: number;
  readonly operator: string;
  readonly heldBy: string | null;
}

/** The newest report that a replica has. */
export interface LatestReport extends RuntimeReport {
  readonly ageMs: number;
  /** For how long the main thread has left a request without a response. */
  readonly silentMs: number;
}

/** Counts since the start of the process. For a consumer, `pipeline` is its group. */
export interface AttemptsReport {
  readonly kinds: readonly {
    readonly pipeline: string;
    readonly kind: string;
    readonly outcomes: Readonly<Record<string, number>>;
    readonly durations: Histogram;
    readonly waits: Histogram;
  }[];
  readonly runs: readonly { readonly pipeline: string; readonly statuses: Readonly<Record<string, number>> }[];
}

/** The upper bounds of a histogram's buckets, from an instant handler to a job of an hour. */
export const BUCKETS_MS = [1, 5, 25, 100, 250, 1000, 2500, 10_000, 30_000, 120_000, 600_000, 3_600_000, Infinity];

export interface Histogram {
  /** For each of `BUCKETS_MS`: the values that fit into no smaller bucket. */
  readonly counts: number[];
  sumMs: number;
}

/** The disk of the data directory. */
export interface DiskStatus {
  /** `low` is a warning. `full` means that only the reserve is left, and new events are refused. */
  readonly state: 'ok' | 'low' | 'full';
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Null while it is `ok`. */
  readonly problem: string | null;
  /** What takes the most space, and what would free it. Empty while it is `ok`. */
  readonly largest: readonly {
    readonly name: string;
    readonly topic?: string;
    readonly bytes: number;
    readonly fix: string;
  }[];
}

/** The state of the continuous backup. */
export interface BackupStatus {
  readonly to: string;
  /** The backup has everything that was acknowledged before this time. Null: it has nothing yet. */
  readonly safeAtMs: number | null;
  /** The time since then, or since the start: what a lost disk would lose. */
  readonly ageMs: number;
  /** Whether a moment has been overdue for 30 s. */
  readonly isLate: boolean;
  /** Why the last attempt failed; null if it succeeded. */
  readonly problem: string | null;
  /** Since the start of the process. */
  readonly requests: number;
  readonly sentBytes: number;
  /** With `acknowledge`: the calls that wait for the backup. */
  readonly waitingCalls?: number;
}

export interface WaitingWork {
  readonly waiting: number;
  readonly oldestWaitingMs: number | null;
}

/** What waits in the inputs of a pipeline's `merge`. */
export interface MergeReport extends WaitingWork {
  readonly group: string;
  readonly inputs: readonly { readonly topic: string; readonly waiting: number }[];
  /** The rest of the pipeline's `work`. */
  readonly otherWork: WaitingWork;
}

/** The pipelines' part of the report. Empty while no pipeline runs. */
export type PipelinesReport = Pick<
  RuntimeReport,
  | 'pipelines'
  | 'topics'
  | 'brokerLags'
  | 'eventLog'
  | 'storeDisk'
  | 'backup'
  | 'attempts'
  | 'findings'
  | 'tables'
  | 'statements'
>;

export const NO_PIPELINES: PipelinesReport = Object.freeze({ pipelines: [], topics: [] });

export interface DamagedPartition {
  readonly topic: string;
  readonly partition: number;
  /** Why it cannot be opened; null if it is open. */
  readonly stoppedFor: string | null;
  /** The offsets `first` to `next - 1` cannot be read. */
  readonly losses: readonly { readonly first: number; readonly next: number; readonly message: string }[];
  /** Present while it keeps a pipeline from its state. Names the way out. */
  readonly stateProblem?: string;
}

/** Counts since the start of the process. */
export interface EventLogReport {
  /** Absent in memory. */
  readonly disk?: DiskStatus;
  readonly damaged: readonly DamagedPartition[];
  readonly transactions: number;
  readonly marks: number;
  readonly moveRounds: number;
  readonly movedPartitions: number;
  readonly movePauseMs: number;
  readonly topics: readonly {
    readonly name: string;
    readonly partitions: number;
    readonly served: number;
    readonly published: number;
    readonly repeated: number;
  }[];
  readonly groups: readonly {
    readonly group: string;
    readonly topic: string;
    readonly members: number;
    readonly lag: number;
    readonly rebalances: number;
    readonly movedPartitions: number;
    readonly pauseMs: number;
  }[];
}
