/** `npm run bench -- <name>`: finds the bench of that name and runs it. */

import { backfillBench } from './backfill-bench.ts';
import { backupBench } from './backup-bench.ts';
import { chunksBench } from './chunks-bench.ts';
import { clientBench } from './client-bench.ts';
import { commitsBench } from './commits-bench.ts';
import { entriesBench } from './entries-bench.ts';
import { eraseBench } from './erase-bench.ts';
import { eventsBench } from './events-bench.ts';
import { handlersBench } from './handlers-bench.ts';
import { hashingBench } from './hashing-bench.ts';
import { headlineBench } from './headline-bench.ts';
import { holdBench } from './hold-bench.ts';
import { hostBench } from './host-bench.ts';
import { jobCostBench } from './job-cost-bench.ts';
import { jobsBench } from './jobs-bench.ts';
import { kafkaBench } from './kafka-bench.ts';
import { kafkaCommitsBench } from './kafka-commits-bench.ts';
import { kafkaCostBench } from './kafka-cost-bench.ts';
import { kafkaJobsBench } from './kafka-jobs-bench.ts';
import { keysBench } from './keys-bench.ts';
import { liveEventBench } from './live-event-bench.ts';
import { liveTablesBench } from './live-tables-bench.ts';
import { localReadsBench } from './local-reads.ts';
import { longRequestsBench } from './long-requests.ts';
import { memoryBench } from './memory-bench.ts';
import { mergeLinkBench } from './merge-link-bench.ts';
import { onePipelineBench } from './one-pipeline-bench.ts';
import { operatorStateBench } from './operator-state-bench.ts';
import { HELP, parseOptions, UsageError } from './options.ts';
import { processesBench } from './processes-bench.ts';
import { profileBench } from './profile-bench.ts';
import { queryBench } from './query-bench.ts';
import { releaseCostBench } from './release-cost-bench.ts';
import { scaleBench } from './scale-bench.ts';
import { segmentsBench } from './segments-bench.ts';
import { selectionsBench } from './selections-bench.ts';
import { sharedStreamsBench } from './shared-streams-bench.ts';
import { sqlTablesBench } from './sql-tables-bench.ts';
import { startBench } from './start-bench.ts';
import { stepThreadsBench } from './step-threads-bench.ts';
import { stepsBench } from './steps-bench.ts';
import { streamCostBench } from './stream-cost-bench.ts';
import { streamKindsBench } from './stream-kinds-bench.ts';
import { streamsBench } from './streams-bench.ts';
import { subscribersBench } from './subscribers-bench.ts';
import { tenantsBench } from './tenants-bench.ts';
import { testingBench } from './testing-bench.ts';
import { timelineBench } from './timeline-bench.ts';
import { topicsBench } from './topics-bench.ts';
import { tracingBench } from './tracing-bench.ts';
import { zookeeperBench } from './zookeeper-bench.ts';

const BENCHES = {
  headline: headlineBench,
  zookeeper: zookeeperBench,
  client: clientBench,
  start: startBench,
  memory: memoryBench,
  profile: profileBench,
  handlers: handlersBench,
  jobs: jobsBench,
  'job-cost': jobCostBench,
  'release-cost': releaseCostBench,
  host: hostBench,
  hashing: hashingBench,
  keys: keysBench,
  commits: commitsBench,
  timeline: timelineBench,
  tracing: tracingBench,
  scale: scaleBench,
  chunks: chunksBench,
  streams: streamsBench,
  'stream-cost': streamCostBench,
  'stream-kinds': streamKindsBench,
  'one-pipeline': onePipelineBench,
  'live-event': liveEventBench,
  'step-threads': stepThreadsBench,
  hold: holdBench,
  'live-tables': liveTablesBench,
  backfill: backfillBench,
  query: queryBench,
  'sql-tables': sqlTablesBench,
  'operator-state': operatorStateBench,
  subscribers: subscribersBench,
  selections: selectionsBench,
  'merge-link': mergeLinkBench,
  entries: entriesBench,
  steps: stepsBench,
  processes: processesBench,
  'shared-streams': sharedStreamsBench,
  tenants: tenantsBench,
  erase: eraseBench,
  events: eventsBench,
  kafka: kafkaBench,
  'kafka-commits': kafkaCommitsBench,
  'kafka-jobs': kafkaJobsBench,
  'kafka-cost': kafkaCostBench,
  topics: topicsBench,
  segments: segmentsBench,
  backup: backupBench,
  testing: testingBench,
  'local-reads': localReadsBench,
  'long-requests': longRequestsBench,
};

async function main(args: readonly string[]): Promise<void> {
  if (args.length === 0 || args.includes('--help')) {
    process.stdout.write(HELP);
    return;
  }
  const options = parseOptions(args);
  const bench = Object.entries(BENCHES).find(([name]) => name === options.name)?.[1];
  if (bench === undefined) {
    throw new UsageError(`no bench "${options.name}": there are ${Object.keys(BENCHES).join(', ')}`);
  }
  await bench(options);
}

try {
  await main(process.argv.slice(2));
} catch (error) {
  process.stderr.write(
    `${error instanceof UsageError ? error.message : error instanceof Error ? error.stack : error}\n`,
  );
  process.exit(error instanceof UsageError ? 2 : 1);
}
process.exit();
