/**
 * Entry point `threadkeeper/testing`: real ensembles for testing programs that use ZooKeeper. They start in
 * milliseconds on free ports, in memory by default, and can inject faults. They run the same code as
 * `threadkeeper start`.
 *
 *     const ensemble = await startTestEnsemble();
 *     const client = ensemble.client();
 *     await client.create('/leader', 'me', { mode: 'ephemeral' });
 *     await ensemble.kill('leader');
 *     await client.getData('/leader'); // the session survives
 *     await ensemble.close();
 *
 * `testTopology` runs pipelines for plugin tests, without an ensemble or threads, on a clock that the test advances.
 * Both can share a `VirtualClock`.
 */

export type { LocalClient } from '../client/local/local-client.ts';
export type { BrokerControl } from '../testing/broker-control.ts';
export type { CheckedGenerator } from '../testing/generator-bench.ts';
export { type GeneratorCheck, generatorChecks } from '../testing/generator-checks.ts';
export type { HandlerFault, InjectedFault, LostTransaction, TopologyFault } from '../testing/injected-faults.ts';
export { isolateApps } from '../testing/isolate-apps.ts';
export { type CommitFault, type FaultOfCommit, MapZnodes } from '../testing/map-znodes.ts';
export type {
  HeldRequest,
  KafkaFailure,
  KafkaRequestKind,
  TestClientOptions,
  TestEnsembleOptions,
  TestLink,
  TestSnapshot,
  TestTopic,
} from '../testing/options.ts';
export { type CheckedPropagator, type PropagatorCheck, propagatorChecks } from '../testing/propagator-checks.ts';
export { startTestEnsemble } from '../testing/start.ts';
export { TestClock } from '../testing/test-clock.ts';
export { TestEnsemble } from '../testing/test-ensemble.ts';
export type { TestKafka } from '../testing/test-kafka.ts';
export { TestTopology, type TestTopologyOptions, testTopology } from '../testing/test-topology.ts';
export type { SeenEvent } from '../testing/topology-record.ts';
export { type ClockFollower, VirtualClock } from '../testing/virtual-clock.ts';
