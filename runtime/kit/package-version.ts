/** The version of this package, from its package.json. */

import { readFileSync } from 'node:fs';
import { packageUrl } from './own-files.ts';

export function readVersion(): string {
  const manifest: unknown = JSON.parse(readFileSync(manifestFile(), 'utf8'));
  const isManifest = typeof manifest === 'object' && manifest !== null && 'version' in manifest;
  return isManifest ? String(manifest.version) : 'unknown';
}

export function manifestFile(): URL {
  return packageUrl('package.json');
}
