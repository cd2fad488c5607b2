/** @platformatic/kafka 2 needs Node.js 22, so it cannot be a dependency of the project. Tests on newer lines install it on first need. */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { register } from 'node:module';
import { fileURLToPath } from 'node:url';
import { makeOnce } from './made-once.ts';

const PACKAGE = '@platformatic/kafka';
const VERSION = '2.15.0';
const PLACE = new URL(`../../kafka-client-${VERSION}/`, import.meta.url);

/**
 * From now on, this process imports the version that the docs recommend for its Node.js. The product imports the package when a topic
 * first needs it.
 * @returns that version
 */
export async function useRecommendedKafkaClient(): Promise<string> {
  if (Number.parseInt(process.versions.node, 10) >= 22) {
    const [directory, done] = [fileURLToPath(PLACE), new URL('installed', PLACE)];
    mkdirSync(directory, { recursive: true });
    await makeOnce(
      fileURLToPath(done),
      () => existsSync(done),
      () => {
        const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
        execFileSync('npm', ['install', '--prefix', directory, ...flags, `${PACKAGE}@${VERSION}`]);
        writeFileSync(done, '');
      },
    );
    const hook = `export const resolve = (name, context, next) =>
      next(name, name === '${PACKAGE}' ? { ...context, parentURL: ${JSON.stringify(done.href)} } : context);`;
    register(`data:text/javascript,${encodeURIComponent(hook)}`);
  }
  return JSON.parse(readFileSync(new URL('../package.json', import.meta.resolve(PACKAGE)), 'utf8')).version;
}
