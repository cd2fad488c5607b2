/** The tests that run the last release's manual and examples. The paths and names are those of that release. */

export const MANUAL = [
  'programs/pages',
  'programs/first-pages',
  'programs/guides',
  'programs/built-in-plugins',
  'programs/examples',
];

/** The examples that are projects of their own. Each needs an install, so only `--all` runs them. */
export const PROJECTS = [
  'programs/plugin-template',
  'programs/deploy-app',
  'install/jobs',
  'install/metering',
  'install/order-workflow',
  'install/service',
  'install/shop',
];

/** Tests in those files that would take too long. */
export const TOO_SLOW = [
  'install/service: with ownThread, a kill of that thread loses nothing, and a deploy and a stop also repeat nothing',
  'install/service: it runs as a remote web process and a worker, which outlives the web process',
  'install/service: a version that adds a topic waits beside the old one, and then has the lead and all work',
];

/** Internal utilities that the tests use for themselves. They stay those of the release. */
export const BORROWED = [
  'VIOLATIONS_FILE_VARIABLE',
  'propertiesOf',
  'readVersion',
  'recentLines',
  'seededChance',
  'stripsTypes',
  'untilAborted',
];

/** Helpers that save time by going around the public API, each with the public way to do the same. */
export const SHORTCUTS = {
  'support/start-runtime.js': "export { start } from 'threadkeeper';",
  'support/typed-commands.js': "export { runThreadkeeper as typeCommand } from './threadkeeper-process.js';",
};
