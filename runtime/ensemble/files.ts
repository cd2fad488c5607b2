/** The entry to the files of the ensemble: the layout of a data directory, and what reads or checks a replica's files. */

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
export { listFiles, logsAfter, type NamedFile } from './storage/file-names.ts';
export { purge } from './storage/history-cleanup.ts';
export { HistoryReader, type HistorySpan } from './storage/history-reader.ts';
export { readLog } from './storage/log-reader.ts';
export type { MemoryHistory } from './storage/memory-storage.ts';
export { myIdText, readMyId, SERVER_ID_MAX } from './storage/my-id.ts';
export { needsResync } from './storage/quarantine.ts';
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
export { CompressionError } from './storage/snapshot-compression.ts';
export { readSnapshot } from './storage/snapshot-files.ts';
export { type Finding, SPARE_FILE, type VerifiedReplica, verifyReplica } from './storage/verify-replica.ts';
