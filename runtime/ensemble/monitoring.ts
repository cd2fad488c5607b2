/** The entry to the admin ports of the ensemble, with their health checks and metrics. */

export { EVERY_WORD, isFourLetterWord } from './admin/four-letter/word-detector.ts';
export { findingChecks, type HealthCheck, LIVE } from './admin/http/health.ts';
export { openHttpServer } from './admin/http/http-server.ts';
export { healthPage, type Page, type PageRequest, stuckPage } from './admin/http/pages.ts';
export { MainReports, type MainReportsOptions } from './admin/main-reports.ts';
export { connectedFamilies, formatFamily, PROMETHEUS_CONTENT_TYPE } from './admin/metrics/prometheus.ts';
export { listen } from './net/sockets.ts';
