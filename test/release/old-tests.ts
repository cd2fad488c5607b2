/** Which of the last release's tests run against a change. The paths and names are those of that release. */

const MANUAL = ['programs/pages', 'programs/first-pages', 'programs/guides', 'programs/built-in-plugins'];

const EXAMPLES = [
  'programs/examples',
  'programs/plugin-template',
  'programs/deploy-app',
  'install/agent',
  'install/jobs',
  'install/order-workflow',
  'install/service',
  'install/shop',
];

/** These use only what is public. */
const BEHAVIOUR = [
  'programs/app-process',
  'programs/cli-dead-letters',
  'scenario/app-page',
  'scenario/app-plugins',
  'scenario/app-subscriptions',
  'scenario/attempt-hooks',
  'scenario/between-features',
  'scenario/client-own-ensemble',
  'scenario/connect-runtime',
  'scenario/define-app',
  'scenario/first-mistakes',
  'scenario/graceful-stop',
  'scenario/inline-plugins',
  'scenario/key-state',
  'scenario/live-concurrency',
  'scenario/observables',
  'scenario/own-calls',
  'scenario/page-api',
  'scenario/renamed-readers',
  'scenario/runtime-operations',
  'scenario/task-threads',
  'scenario/typed-topics',
  'unit/plugins/job/schedule',
  'unit/plugins/job/selections',
  'unit/plugins/job/starts',
  'unit/plugins/workflow/children',
  'unit/plugins/workflow/handle',
  'unit/plugins/workflow/jobs',
  'unit/plugins/workflow/mistakes',
  'unit/plugins/workflow/reads',
  'unit/plugins/workflow/refused-starts',
  'unit/plugins/workflow/repeats',
  'unit/plugins/workflow/rounds',
  'unit/plugins/workflow/versioned',
  'unit/plugins/workflow/workflow',
  'unit/runtime/app/testing/production-config',
  'unit/runtime/app/testing/real-waits',
  'unit/runtime/app/testing/snapshots',
  'unit/runtime/app/testing/test-ensemble',
  'unit/runtime/app/testing/test-topology',
];

export const OLD_TESTS = [...MANUAL, ...EXAMPLES, ...BEHAVIOUR];

/** Tests in those files that would take too much of the stage's five minutes. */
export const TOO_SLOW = [
  'install/agent: in a browser, the screen ends with the stored answer after a reload, a stop, a deploy and a retry',
  'install/agent: 200 turns outlast deploys, a rename, kills, a lost disk, a 429 and an erase (seed 1)',
  'install/service: it runs as a remote web process and a worker, which outlives the web process',
  'install/service: a version that adds a topic waits beside the old one, and then has the lead and all work',
];

/** Internal utilities that the tests use for themselves. They stay those of the release. */
export const BORROWED = ['VIOLATIONS_FILE_VARIABLE', 'propertiesOf', 'seededChance', 'stripsTypes', 'untilAborted'];

/** Helpers that save time by going around the public API, each with the public way to do the same. */
export const SHORTCUTS = {
  'support/start-runtime.js': "export { start } from 'threadkeeper';",
  'support/typed-commands.js': "export { runThreadkeeper as typeCommand } from './threadkeeper-process.js';",
};
