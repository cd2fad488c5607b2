/**
 * `fetch.js FILE …` fetches the packages that these tests install, and builds the last release. .ci/run does that beside
 * `npm test`, so that no processor waits for the registry.
 */
import { fetchPackages } from '../support/packages.ts';
import { builtRelease, isAvailable, LAST_RELEASE, RELEASES } from '../support/releases.ts';

for (const file of process.argv.slice(2)) await fetchPackages(file);
// Every run upgrades the data of 0.1.4, and the test's time limit has no room for a build.
for (const release of [LAST_RELEASE, RELEASES['0.1.4']]) if (isAvailable(release)) await builtRelease(release);
