/** The jars of Apache ZooKeeper 3.9, beside Debian's 3.8: Maven fetches them once, as test/interop/apache-3.9/pom.xml says. */

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';

const root = fileURLToPath(packageUrl(''));
const JARS = join(root, 'dist/apache-3.9');
const FETCHED_WITHIN_MS = 300_000;

/** For `startApacheZooKeeper`. @throws Error with Maven's own words where it cannot fetch them */
export function apache39ClassPath(): string {
  if (!isThere()) {
    const pom = join(root, 'test/interop/apache-3.9/pom.xml');
    const maven = spawnSync('mvn', ['-B', '-q', '-f', pom, 'package'], {
      encoding: 'utf8',
      timeout: FETCHED_WITHIN_MS,
    });
    if (!isThere()) throw new Error(`mvn -f ${pom} package: ${maven.error?.message ?? maven.stdout}`);
  }
  return join(JARS, '*');
}

function isThere(): boolean {
  return existsSync(JARS) && readdirSync(JARS).some((name) => name.startsWith('zookeeper-3.9'));
}
