/** Apps in this process that share an ensemble and a Kafka, both served by one more runtime. */

import { join } from 'node:path';
import { type App, type AppOptions, defineApp } from '../../runtime/app/index.ts';
import { eventually } from './eventually.ts';
import { findFreePorts } from './free-ports.ts';
import { start } from './start-runtime.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';

export type KafkaSite = Awaited<ReturnType<typeof openKafkaSite>>;

export async function openKafkaSite(partitions: number) {
  const directory = makeTemporaryDirectory('kafka-site');
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  const server = await start({ config: { ensemble }, log() {} });
  const apps: App[] = [];
  const optionsOf = (name: string) => ({
    config: {
      ensemble: { connect: `${server.connectString}/app`, name },
      propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions } },
    },
    cwd: join(directory.path, name),
    env: {},
    signals: false,
  });
  return {
    server,
    path: directory.path,
    optionsOf,
    async startApp(name: string, options: AppOptions): Promise<App> {
      const app = defineApp({ ...optionsOf(name), log() {}, ...options });
      apps.push(app);
      await app.start();
      return app;
    },
    /** Waits until this many processes each have an equal share of the pipeline. */
    untilShared: (app: Pick<App, 'status'>, pipeline: string, count: number) =>
      eventually(async () => {
        const flows = ((await app.status()).processes ?? []).flatMap(({ report }) => report?.pipelines ?? []);
        const shares = flows.filter((one) => one.name === pipeline && one.partitions?.own === partitions / count);
        return shares.length === count;
      }),
    async close(): Promise<void> {
      await Promise.all(apps.map((app) => app.stop()));
      await server.close();
      directory.remove();
    },
  };
}
