/** Which of the tests of each release run against a change. The paths and names are those of that release. */

import type { Version } from '../support/releases.ts';

/** Every run of CI has these. */
export const MANUAL = ['programs/pages', 'programs/first-pages', 'programs/guides', 'programs/built-in-plugins'];

const EXAMPLES = [
  'programs/examples',
  'programs/plugin-template',
  'programs/deploy-app',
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
  'scenario/generator-contract',
  'scenario/graceful-stop',
  'scenario/inline-plugins',
  'scenario/key-state',
  'scenario/live-concurrency',
  'scenario/observables',
  'scenario/own-calls',
  'scenario/own-propagator',
  'scenario/page-api',
  'scenario/renamed-readers',
  'scenario/runtime-operations',
  'scenario/task-threads',
  'scenario/typed-topics',
  'unit/plugins/job/deployed-settings',
  'unit/plugins/job/removal',
  'unit/plugins/job/schedule',
  'unit/plugins/job/selections',
  'unit/plugins/job/starts',
  'unit/plugins/workflow/changed-match',
  'unit/plugins/workflow/check',
  'unit/plugins/workflow/children',
  'unit/plugins/workflow/handle',
  'unit/plugins/workflow/jobs',
  'unit/plugins/workflow/mistakes',
  'unit/plugins/workflow/reads',
  'unit/plugins/workflow/refused-starts',
  'unit/plugins/workflow/repairs',
  'unit/plugins/workflow/repeats',
  'unit/plugins/workflow/rounds',
  'unit/plugins/workflow/send-with-start',
  'unit/plugins/workflow/typed-events',
  'unit/plugins/workflow/versioned',
  'unit/plugins/workflow/workflow',
  'unit/runtime/testing/production-config',
  'unit/runtime/testing/real-waits',
  'unit/runtime/testing/snapshots',
  'unit/runtime/testing/test-ensemble',
  'unit/runtime/testing/test-topology',
];

const NEW_IN_0_1_1 = [
  'programs/define-app-in-plugin',
  'programs/own-thread-process',
  'programs/reprocess',
  'scenario/plugin-app-findings',
  'scenario/reprocess',
  'unit/plugins/workflow/unbegun-steps',
];

const NEW_IN_0_1_2 = [
  'install/metering',
  'programs/reload-modules',
  'programs/streams',
  'scenario/advance-time',
  'scenario/interrupted-children',
  'scenario/merge-inputs',
  'scenario/operator-values',
  'scenario/reprocess-downstream',
  'scenario/streams/operations',
  'scenario/streams/stalls',
  'scenario/streams/steps',
];

const NEW_IN_0_1_3 = [
  'scenario/busy-keys',
  'scenario/hold-judging',
  'scenario/streams/calls',
  'scenario/streams/input-order',
  'scenario/streams/keep',
  'scenario/streams/live-tables',
  'scenario/streams/notices',
  'scenario/streams/old-names',
  'scenario/streams/records',
  'scenario/streams/rules',
  'scenario/streams/values',
];

export const OLD_TESTS: Readonly<Record<Version, readonly string[]>> = {
  '0.1.3': [...MANUAL, ...EXAMPLES, ...BEHAVIOUR, ...NEW_IN_0_1_1, ...NEW_IN_0_1_2, ...NEW_IN_0_1_3],
  '0.1.2': [...MANUAL, ...EXAMPLES, ...BEHAVIOUR, ...NEW_IN_0_1_1, ...NEW_IN_0_1_2],
  '0.1.1': [...MANUAL, ...EXAMPLES, ...BEHAVIOUR, ...NEW_IN_0_1_1],
  '0.1.0': [...MANUAL, ...EXAMPLES, ...BEHAVIOUR],
};

/** Our own tests that work with any release. .ci/run has them with the last one, and this stage with the oldest. */
export const WITH_ANY_RELEASE = [
  'release/mixed-processes',
  'release/mixed-workers',
  'release/older-definitions',
  'release/rollback',
];

/** The pages and examples whose paths a test computes. test-inputs.ts finds the files that it imports or names. */
export const COMPUTED_INPUTS: Readonly<Record<string, RegExp>> = {
  'programs/pages.test.ts': /^(README\.md|llms\.txt|docs\/(reference\/)?[^/]+)$/,
  'programs/examples.test.ts': /^examples\/(\d\d-|plugins\/|testing\/)/,
  'programs/plugin-template.test.ts': /^examples\/threadkeeper-plugin-template\//,
  'programs/deploy-app.test.ts': /^examples\/deploy\/app\//,
  'install/jobs.test.ts': /^examples\/jobs\//,
  'install/metering.test.ts': /^examples\/metering\//,
  'install/order-workflow.test.ts': /^examples\/order-workflow\//,
  'install/service.test.ts': /^examples\/service\//,
  'install/shop.test.ts': /^examples\/shop\//,
};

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
  'seededChance',
  'stripsTypes',
  'untilAborted',
];

/** Helpers that save time by going around the public API, each with the public way to do the same. */
export const SHORTCUTS = {
  'support/start-runtime.js': "export { start } from 'threadkeeper';",
  'support/typed-commands.js': "export { runThreadkeeper as typeCommand } from './threadkeeper-process.js';",
};
