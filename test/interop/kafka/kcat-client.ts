/** The command `kcat`, which is librdkafka as Debian packages it. Arguments and output: see client-program.ts. */
import { spawnSync } from 'node:child_process';
import { ADDRESS, BROKERS, PATIENCE_MS, PREFIX, TIME, tell } from './cases.ts';
import { untilServed } from './readiness.ts';

function kcat(options: readonly string[], input = ''): readonly string[] {
  const common = ['-b', ADDRESS, '-q', '-m', String(PATIENCE_MS / 1000)];
  const { status, stdout, stderr, error } = spawnSync('kcat', [...common, ...options], {
    input,
    encoding: 'utf8',
    timeout: PATIENCE_MS,
  });
  if (status !== 0) throw error ?? new Error(`kcat ${options.join(' ')}: ${stderr}`);
  return stdout.split('\n').filter((line) => line !== '');
}

async function create(name: string): Promise<string> {
  const topic = PREFIX + name;
  const { Admin } = await import('@platformatic/kafka');
  const admin = new Admin({
    clientId: 'test',
    bootstrapBrokers: BROKERS,
    connectTimeout: PATIENCE_MS,
    timeout: PATIENCE_MS,
  });
  await admin.createTopics({ topics: [topic], partitions: 1, replicas: 1 });
  await admin.close();
  await untilServed(ADDRESS, topic, 1);
  return topic;
}

async function records(codec: string): Promise<unknown> {
  const topic = await create(`records-${codec}`);
  const lines = Array.from(
    { length: 10 },
    (_, at) => `key ${at}:${codec === 'none' ? 'v' : 'value '.repeat(100)}${at}`,
  );
  kcat(['-P', '-t', topic, '-z', codec, '-K', ':', '-H', 'a=1', '-H', 'b=2'], lines.join('\n'));
  kcat(['-P', '-t', topic, '-K', ':', '-Z'], 'gone:\n');
  return kcat(['-C', '-t', topic, '-e', '-o', 'beginning', '-f', '%p %o %k %S %h %s\\n']);
}

async function places(): Promise<unknown> {
  const topic = await create('places');
  for (const value of ['a', 'b', 'c']) kcat(['-P', '-t', topic], value);
  const query = (at: number) => kcat(['-Q', '-t', `${topic}:0:${at}`]);
  return [
    query(-1),
    query(-2),
    query(TIME),
    kcat(['-C', '-t', topic, '-e', '-o', '1']),
    kcat(['-C', '-t', topic, '-e', '-o', '-1']),
    kcat(['-L', '-t', topic])
      .filter((line) => /^ +(topic|partition) /.test(line))
      .map((line) => line.split(',')[0]),
  ];
}

for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'])
  await tell(`records with ${codec}`, () => records(codec));
await tell('places', places);
process.exit(0);
