/** The table of import directions, tried from both sides: what each part may do, and what it must not. */
import { importProblem } from '../../support/import-rules.ts';
import { resolvePath } from '../../support/source-graph.ts';
import { assert, suite } from '../../support/suite.ts';

const rules = suite('support/import-rules');

const good = [
  'runtime/app/start/start.ts ../../../core/compat/old-records.ts',
  'plugins/job/load.ts ../compat/job/old-runs.ts',
  'core/ensemble/jute/txn.ts ../../kit/zxid.ts',
  'core/ensemble/zab/peer.ts ../jute/quorum.ts',
  'core/ensemble/server/replica.ts ../zab/peer.ts',
  'core/ensemble/server/replica.ts ../tree/data-tree.ts',
  'core/events/envelope.ts ../kit/path.ts',
  'core/hooks/index.ts ../events/envelope.ts',
  'core/hooks/index.ts tapable',
  'core/hooks/index.ts type:rxjs',
  'runtime/kit/bus/port-link.ts ../../../core/kit/zxid.ts',
  'runtime/kit/bus/port-link.ts node:worker_threads',
  'runtime/client/client.ts ../ensemble/net/sockets.ts',
  'runtime/pipelines/pipelines.ts ../../core/hooks/index.ts',
  'runtime/pipelines/base/topics/observe.ts rxjs',
  'runtime/cli/dispatch.ts ../app/index.ts',
  'runtime/cli/dispatch.ts commander',
  'plugins/handlers/log.ts ../../core/hooks/index.ts',
  'plugins/handlers/log.ts threadkeeper/plugin',
  'plugins/handlers/aggregate/index.ts ./totals.ts',
  'examples/01-handler.ts threadkeeper/client',
  'test/unit/core/kit/zxid.test.ts ../../../../core/kit/zxid.ts',
];

const bad = [
  'runtime/app/services/catalog/leftovers.ts ../upgrade/upgrade.ts',
  'core/kit/zxid.ts ../compat/old-records.ts',
  'plugins/handlers/log.ts ../compat/job/old-runs.ts',
  'core/kit/zxid.ts ../ensemble/tree/data-tree.ts',
  'core/ensemble/jute/txn.ts ../tree/data-tree.ts',
  'core/ensemble/zab/peer.ts ../tree/data-tree.ts',
  'core/ensemble/tree/data-tree.ts ../zab/peer.ts',
  'core/ensemble/tree/data-tree.ts ../../events/envelope.ts',
  'core/ensemble/tree/data-tree.ts node:fs',
  'core/ensemble/tree/data-tree.ts rxjs',
  'core/ensemble/server/replica.ts ../../../runtime/kit/clock.ts',
  'core/client/recipes/queue.ts ../../events/envelope.ts',
  'core/hooks/index.ts rxjs',
  'core/hooks/index.ts ../../runtime/app/index.ts',
  'runtime/kit/clock.ts ../../core/ensemble/jute/stat.ts',
  'runtime/ensemble/replica/supervisor.ts ../../client/client.ts',
  'runtime/ensemble/replica/supervisor.ts ../../../core/hooks/index.ts',
  'runtime/client/client.ts ../events/log/event-log.ts',
  'runtime/pipelines/pipelines.ts ../app/assembly/runtime.ts',
  'runtime/pipelines/pipelines.ts ../../plugins/handlers/log.ts',
  'runtime/pipelines/pipelines.ts ../events/topics/event-log.ts',
  'runtime/events/storage/partition/segment.ts ../../broker/broker.ts',
  'runtime/pipelines/pipelines.ts left-pad',
  'runtime/pipelines/base/handler/slots.ts ../config/pipeline-config.ts',
  'runtime/pipelines/operations/keys/timelines.ts ../../pipelines.ts',
  'core/events/state/key-store.ts ../scheduling/timers.ts',
  'runtime/pipelines/pipelines.ts ../../test/support/suite.ts',
  'runtime/pipelines/pipelines.ts threadkeeper/plugin',
  'runtime/app/assembly/runtime.ts ../../cli/program.ts',
  'runtime/app/assembly/parts/part.ts ../runtime.ts',
  'runtime/app/config/load.ts ./live/live-config.ts',
  'runtime/app/data/backup/copy.ts ../../start/start-runtime.ts',
  'runtime/cli/base/asking.ts ../program.ts',
  'runtime/testing/start.ts ../cli/program.ts',
  'plugins/handlers/log.ts ../../runtime/app/index.ts',
  'plugins/handlers/log.ts ../../core/kit/zxid.ts',
  'plugins/handlers/log.ts ./znode-aggregate.ts',
  'plugins/handlers/log.ts threadkeeper',
  'examples/01-handler.ts ../runtime/app/index.ts',
  'examples/01-handler.ts threadkeeper/core/zxid.js',
];

function problemOf(line: string): string | undefined {
  const [from = '', name = ''] = line.split(' ');
  const specifier = name.replace('type:', '');
  const target = specifier.startsWith('.') ? resolvePath(from, specifier) : undefined;
  return importProblem(from, { specifier, typeOnly: specifier !== name, target }, ['commander', 'rxjs']);
}

rules('what belongs together may be imported', () => {
  assert.equal(
    good.map(problemOf),
    good.map(() => undefined),
  );
});

for (const line of bad) {
  rules(`refused: ${line.replace(' ', ' imports ')}`, () => {
    assert.match(problemOf(line) ?? 'no problem', 'may not import');
  });
}

rules.run();
