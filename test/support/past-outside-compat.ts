/** The other files that may speak of earlier releases, by their reason. Remove a file when you can, and avoid adding one. */

/** The files whose job it is. */
export const OF_THE_PAST = /\/(compat|upgrade|version-1)\/|\/old-[^/]+$/;

/** How our comments and messages name the past. */
export const NAMES_THE_PAST =
  /\b(?:older|earlier) (?:release|build|worker|copy of|threadkeeper)|\bolder (?:process|owner|client|guest)|\b(?:older|earlier) versions?\b(?! of)|\bformat \d+\b(?!\.\d)|(?<![\d.^-])0\.1\.0\b|\brelease \d+\.\d+\.\d+\b/i;

const BY_REASON = {
  'it has the number of the format': ['core/events/topics/data-format.ts'],
  'it keeps a frozen worker from committing': ['runtime/pipelines/lifecycle/fenced-rounds.ts'],
  'it writes or sends something so that an earlier release can read it': [
    'core/events/envelope/shared-ids.ts',
    'core/events/operators/joined-changes.ts',
    'runtime/app/data/continuous-backup/lease.ts',
  ],
  'its parser supplies one default itself, so that a start loads no module for that': [
    'runtime/app/data/directory/folder.ts',
  ],
  'it reads a record of 0.1.2 in place, beside the form that has replaced it': [
    'plugins/streams/letters.ts',
    'plugins/streams/steps/join.ts',
    'plugins/streams/steps/waiting.ts',
  ],
  'it tells the user, in a message or in the doc comment of a public type': [
    'core/events/contracts.ts',
    'plugins/runs/run-state.ts',
    'runtime/cli/events-options.ts',
    'runtime/cli/events/check-runs.ts',
    'runtime/pipelines/operations/maintenance/erase.ts',
  ],
  'a comment gives the reason for a stored shape': [
    'core/events/tasks/task-index.ts',
    'plugins/propagators/kafka/copy-format.ts',
    'runtime/app/services/health/process-facts.ts',
    'runtime/pipelines/base/state/state-mirror.ts',
  ],
  'it has no branch for the past: a comment says that its ordinary path has to serve that too': [
    'core/events/tasks/task-record.ts',
    'plugins/propagators/kafka/transactions.ts',
    'runtime/app/services/catalog/comparison.ts',
    'runtime/app/services/catalog/renamed-topics.ts',
    'runtime/events/storage/partition/verify-partition.ts',
  ],
  'the ensemble is below every compat folder': [
    'core/ensemble/jute/extensions.ts',
    'runtime/ensemble/storage/data-directory.ts',
  ],
  "it means the user's own code or schema": [
    'core/client/recipes/migration-plan.ts',
    'runtime/app/api/sockets/owners-code.ts',
    'runtime/client/recipes/migrations.ts',
    'runtime/pipelines/base/config/lint.ts',
  ],
};

export const PAST_OUTSIDE_COMPAT: readonly string[] = Object.values(BY_REASON).flat();
