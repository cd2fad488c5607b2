/**
 * The version that a replica reports: `3.9.0-threadkeeper-0.1.0, built on 11/22/2026 22:40 UTC`.
 *
 * It starts with the ZooKeeper release whose operations we support, because tools use that number to know what a server
 * can do. The date has the older of ZooKeeper's two formats, which all known parsers accept.
 */

import { statSync } from 'node:fs';
import { manifestFile, readVersion } from '../../kit/package-version.ts';

/** The release of Apache ZooKeeper. */
const COMPATIBLE_WITH = '3.9.0';

let cached: string | null = null;

export function serverVersion(): string {
  cached ??= `${COMPATIBLE_WITH}-threadkeeper-${readVersion()}, built on ${formatBuildDate(statSync(manifestFile()).mtimeMs)}`;
  return cached;
}

/** `MM/DD/YYYY HH:MM UTC`. */
export function formatBuildDate(wallMs: number): string {
  const [date = '', time = ''] = new Date(wallMs).toISOString().split('T');
  const [year, month, day] = date.split('-');
  return `${month}/${day}/${year} ${time.slice(0, 5)} UTC`;
}
