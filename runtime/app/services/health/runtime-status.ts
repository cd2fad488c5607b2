/** What `status` reports of a running process. */

import type { Mismatch } from '../../../../core/events/plan/mismatches.ts';
import type { StatementStatus, TableStatus } from '../../../../core/events/tables/status.ts';
import type { PluginHealth } from '../../../../core/hooks/plugin-hooks.ts';
import type { InvalidZnode } from '../../../../core/hooks/znode-definition.ts';
import type { Finding } from '../../../../core/kit/findings/finding.ts';
import type { Notice } from '../../../../core/kit/findings/notice.ts';
import type {
  BackupStatus,
  DamagedPartition,
  DiskStatus,
  ReplicaStatus,
  SupervisedReplica,
} from '../../../ensemble/replicas.ts';
import type { StuckGroup } from '../../../events/topics.ts';
import type { PipelinesStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { Connection } from '../ensemble/connection.ts';
import type { ProcessStatus } from './process-reports.ts';

/** A replica's ports. Null means not configured or not currently open. */
export interface ReplicaPorts
  extends Pick<SupervisedReplica, 'clientPort' | 'secureClientPort' | 'adminPort' | 'metricsPort'> {
  readonly kafkaPort: number | null;
}

/** The status of a runtime's replicas and pipelines, as plain data. */
export interface RuntimeStatus {
  /** The version of Threadkeeper in the process that responds, such as `0.3.0`. */
  readonly version?: string;
  /** What is wrong, the worst first. Empty if all is well. */
  readonly findings?: readonly Finding[];
  /** Possible mistakes that may be intended, from all processes. They don't affect the health. Absent without notices. */
  readonly notices?: readonly Notice[];
  /** The connection to an external ensemble. Absent if the replicas run in this process. */
  readonly connection?: Connection;
  readonly replicas: readonly (ReplicaStatus & ReplicaPorts)[];
  readonly pipelines: PipelinesStatus;
  /**
   * With an external ensemble: all processes with the same configuration, including this one. Empty while the ensemble
   * is unreachable.
   */
  readonly processes?: readonly ProcessStatus[];
  /** Partitions that are stopped or have lost offsets. Absent if all are healthy. */
  readonly damaged?: readonly DamagedPartition[];
  /** Present while a process without pipelines stores events for a worker that is away. */
  readonly awaitsWorker?: true;
  /** What removed or changed pipelines have left behind. Absent if nothing. */
  readonly leftBehind?: readonly Mismatch[];
  /** The znodes whose current value a reader's schema has refused. Absent if there are none. */
  readonly invalidZnodes?: readonly InvalidZnode[];
  /** The consumer groups that an event holds up, in any process. Absent if there are none. */
  readonly stuckGroups?: readonly StuckGroup[];
  /** The disk of the data directory. Absent unless the event log has files there, or a pipeline uses Kafka. */
  readonly disk?: DiskStatus;
  /** The continuous backup. Absent without `ensemble.backup`. */
  readonly backup?: BackupStatus;
  /** The SQL tables. Absent if there are none. */
  readonly tables?: readonly TableStatus[];
  /** The ten statements on those that have taken the most time. */
  readonly statements?: readonly StatementStatus[];
  /** The health of plugins that report it. */
  readonly plugins: readonly PluginHealth[];
}
