/** `npm run test:frameworks [NAME …]`: tries the documented code in each framework. SvelteKit and Vitest need a recent Node.js. */

import { FRAMEWORKS, tryFramework } from './frameworks.ts';
import { SERVICE_HOSTS, tryService } from './service-hosts.ts';

const named = process.argv.slice(2);
for (const name of named.length > 0 ? named : Object.keys(FRAMEWORKS)) {
  console.log(`${await tryFramework(name)}\n${name} passed`);
  if (name in SERVICE_HOSTS) console.log(`${await tryService(name)}\nexamples/service passed in ${name}`);
}
