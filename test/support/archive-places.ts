/** Where the topics of an unpacked archive are when today's pipelines first see them. A move copies the old records as they are. */

import { findFreePorts } from './free-ports.ts';
import { start } from './start-runtime.ts';
import { assert } from './suite.ts';
import { typeCommand } from './typed-commands.ts';

export type Place = 'log' | 'kafka';

/** Close it after the app. */
export interface ArchivePlace {
  readonly propagator: 'log' | { readonly use: 'kafka'; readonly options: { readonly brokers: string } };
  close(): Promise<void>;
}

export async function placeArchive(dataDir: string, place: Place): Promise<ArchivePlace> {
  if (place === 'log') return { propagator: 'log', close: async () => {} };
  const [kafkaPort = 0, clientPort = 0] = await findFreePorts(2);
  const brokers = `127.0.0.1:${kafkaPort}`;
  const ensemble = { inMemory: true, clientPort: null, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  const broker = await start({ config: { ensemble }, log() {} });
  try {
    // Without pipelines, it neither upgrades the data nor handles any of it.
    const old = await start({ config: { ensemble: { dataDir, clientPort, replicas: 1 } }, pipelines: false, log() {} });
    const move = ['events', 'move', '--all', '--to', `kafka://${brokers}`, '--client-port', String(clientPort)];
    const { exitCode, stderr } = await typeCommand(move).finally(() => old.close());
    assert.is(exitCode, 0, stderr);
  } catch (error) {
    await broker.close();
    throw error;
  }
  return { propagator: { use: 'kafka', options: { brokers } }, close: () => broker.close() };
}
