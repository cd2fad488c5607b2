/** The entry to what starts and supervises the replicas. They wait until it is loaded, so what they do not need is in the other entries. */

export { loadAdminConnection, openAdminServer } from './admin/admin-server.ts';
export {
  type AttemptsReport,
  type BackupStatus,
  BUCKETS_MS,
  type DamagedPartition,
  type DiskStatus,
  type GeneratorState,
  type Histogram,
  NO_PIPELINES,
  type PipelinesReport,
} from './admin/metrics/runtime-report.ts';
export type { PinnedPartition } from './replica/link-service.ts';
export { makeRendezvous } from './replica/rendezvous.ts';
export type { HeldTime } from './replica/replica-time.ts';
export { describeStart, type SupervisedReplica, type SupervisorOptions } from './replica/supervised-replica.ts';
export { Supervisor } from './replica/supervisor.ts';
export type {
  ConnectionReport,
  PinnedReplica,
  ReplicaControl,
  ReplicaPosition,
  ReplicaStatus,
  StandbyThreadData,
} from './replica/thread-messages.ts';
export {
  checkDataDirectory,
  checkHistoryFiles,
  type DataDirectory,
  type DataDirectorySpec,
  holdsData,
  MY_ID_ADVICE,
  makePrivateDirectory,
  myIdProblem,
  openDataDirectory,
  replicasIn,
} from './storage/data-directory.ts';
export { myIdText, readMyId, SERVER_ID_MAX } from './storage/my-id.ts';
export {
  type HistoryDirectories,
  historyOf,
  type ReplicaDirectories,
  VERSION_DIRECTORY,
} from './storage/replica-place.ts';
export {
  isSessionSecretExposed,
  makeSessionSecret,
  openSessionSecret,
  readSessionSecret,
  SESSION_SECRET_FILE,
  type SessionSecret,
} from './storage/session-secret.ts';
