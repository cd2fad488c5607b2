/**
 * `fetch.js FILE …` fetches the packages that these tests install, and builds the last release. .ci/run does that beside
 * `npm test`, so that no processor waits for the registry.
 */
import { fetchPackages } from '../support/packages.ts';
import { builtRelease, isAvailable, LAST_RELEASE } from '../support/releases.ts';

for (const file of process.argv.slice(2)) await fetchPackages(file);
if (isAvailable(LAST_RELEASE)) await builtRelease();
