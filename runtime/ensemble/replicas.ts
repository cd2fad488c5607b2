/** The entry to the threads of the ensemble: start, supervise and reach its replicas. */

export type { PinnedPartition } from './replica/link-service.ts';
export { makeRendezvous } from './replica/rendezvous.ts';
export type { HeldTime } from './replica/replica-time.ts';
export { StandbyThreads } from './replica/standby-threads.ts';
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
