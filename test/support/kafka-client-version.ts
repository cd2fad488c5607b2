/** @platformatic/kafka 2 needs Node.js 22, so it cannot be a dependency of the project. test/interop/kafka/install-clients installs it. */

import { existsSync, readFileSync } from 'node:fs';
import { register } from 'node:module';

const PACKAGE = '@platformatic/kafka';
const PROJECT = new URL('../../kafka-clients/platformatic-2/package.json', import.meta.url);

/**
 * From now on, this process imports the version that the docs recommend for its Node.js. The product imports the package when a topic
 * first needs it.
 * @returns that version
 */
export function useRecommendedKafkaClient(): string {
  if (Number.parseInt(process.versions.node, 10) >= 22) {
    if (!existsSync(PROJECT)) throw new Error(`${PACKAGE} 2 is missing: run bash test/interop/kafka/install-clients`);
    const hook = `export const resolve = (name, context, next) =>
      next(name, name === '${PACKAGE}' ? { ...context, parentURL: ${JSON.stringify(PROJECT.href)} } : context);`;
    register(`data:text/javascript,${encodeURIComponent(hook)}`);
  }
  return JSON.parse(readFileSync(new URL('../package.json', import.meta.resolve(PACKAGE)), 'utf8')).version;
}
