/** The entry to what reads or checks the files of the ensemble: logs, snapshots, keys and logins. */

export { readJaasSection } from './security/jaas-file.ts';
export { hasCertificate, readKeyFile } from './security/key-file.ts';
export { readClientTls, readTlsSettings } from './security/tls-settings.ts';
export { listFiles, logsAfter, type NamedFile } from './storage/file-names.ts';
export { purge } from './storage/history-cleanup.ts';
export { HistoryReader, type HistorySpan } from './storage/history-reader.ts';
export { readLog } from './storage/log-reader.ts';
export type { MemoryHistory } from './storage/memory-storage.ts';
export { needsResync } from './storage/quarantine.ts';
export { CompressionError } from './storage/snapshot-compression.ts';
export { readSnapshot } from './storage/snapshot-files.ts';
export { type Finding, SPARE_FILE, type VerifiedReplica, verifyReplica } from './storage/verify-replica.ts';
