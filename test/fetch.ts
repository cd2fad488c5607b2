/** Fetches the packages that CI's tests install. .ci/run does that beside `npm test`, so that no processor waits for the registry. */
import { fetchPackages, INSTALLS } from './support/packages.ts';
import { SOAK } from './support/test-files.ts';

for (const file of Object.keys(INSTALLS)) if (!file.startsWith(SOAK)) await fetchPackages(file);
