/**
 * `fetch.js FILE …` fetches the packages that these tests install, and builds the releases of the rollback. .ci/run does that beside
 * `npm test`, so that no processor waits for the registry.
 */
import { fetchPackages } from '../support/packages.ts';
import { builtRelease, isAvailable, LAST_RELEASE, RELEASES } from '../support/releases.ts';

for (const file of process.argv.slice(2)) await fetchPackages(file);
for (const release of [LAST_RELEASE, RELEASES['0.1.2'], RELEASES['0.1.1']].filter(isAvailable))
  await builtRelease(release);
