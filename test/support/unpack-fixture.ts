/** Writes the files of an earlier release's data directory. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inflateRawSync } from 'node:zlib';
import { packageUrl } from '../../runtime/kit/own-files.ts';

export function unpackFixture(fixture: string, directory: string): void {
  const url = packageUrl(`test/fixtures/${fixture}.json`);
  // By path, deflated and in base 64.
  const files: Readonly<Record<string, string>> = JSON.parse(readFileSync(url, 'utf8'));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), inflateRawSync(Buffer.from(content, 'base64')));
  }
}
