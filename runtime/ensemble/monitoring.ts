/** The entry to the admin ports and sockets of the ensemble, and to the reports that they serve. */

export { openAdminServer } from './admin/admin-server.ts';
export { EVERY_WORD, isFourLetterWord } from './admin/four-letter/word-detector.ts';
export { findingChecks, type HealthCheck, LIVE } from './admin/http/health.ts';
export { openHttpServer } from './admin/http/http-server.ts';
export { healthPage, type Page, type PageRequest, stuckPage } from './admin/http/pages.ts';
export { MainReports, type MainReportsOptions } from './admin/main-reports.ts';
export { connectedFamilies, formatFamily, PROMETHEUS_CONTENT_TYPE } from './admin/metrics/prometheus.ts';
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
export { listen } from './net/sockets.ts';
