/**
 * A test ensemble's Kafka brokers. They are the real implementation, with their own event log.
 */

import { plainRecord } from '../../core/events/envelope/plain-record.ts';
import { TOPIC_DEFAULTS } from '../../core/events/topics/topic-settings.ts';
import type { Ensemble } from '../app/services/ensemble/ensemble.ts';
import { connectByBus } from '../client/bus-client.ts';
import { ObservableClient } from '../client/index.ts';
import type { EnsembleConfig } from '../ensemble/settings.ts';
import { type FileImage, filesFromImage } from '../events/files.ts';
import type { KafkaController } from '../events/kafka-port.ts';
import { changeTopicConfigs, openKafka, topicConfigFault } from '../events/kafka-port.ts';
import type { RegistryServer } from '../events/registry/registry-server.ts';
import { clientZnodes } from '../events/shared/client-znodes.ts';
import type { EventLog } from '../events/topics.ts';
import { openEventLog } from '../events/topics.ts';
import type { Log } from '../kit/logger.ts';
import { KafkaFaults } from './kafka-faults.ts';
import type { TestTopic } from './options.ts';

interface TestBrokersOptions {
  readonly ensemble: Ensemble;
  readonly config: EnsembleConfig;
  readonly log: Log;
}

/** Where the Kafka brokers of a test ensemble listen. */
export interface TestKafka {
  /** `host:port` of each broker, in order. */
  readonly brokers: readonly string[];
  /** The same addresses as one string, for a Java client's `bootstrap.servers`. */
  readonly bootstrapServers: string;
}

export class TestBrokers {
  readonly #options: TestBrokersOptions;
  readonly faults = new KafkaFaults();
  #files = filesFromImage({});
  #ports: readonly number[] = [];
  #eventLog: EventLog | null = null;
  #controller: KafkaController | null = null;
  #registry: RegistryServer | null = null;
  readonly #clients: ObservableClient[] = [];

  constructor(options: TestBrokersOptions) {
    this.#options = options;
  }

  get addresses(): TestKafka {
    const { servers } = this.#options.config;
    const brokers = this.#ports.map((port, index) => `${servers[index]?.host}:${port}`);
    return { brokers, bootstrapServers: brokers.join(',') };
  }

  /** Null if there is no schema registry. */
  get registryUrl(): string | null {
    return this.#registry?.url ?? null;
  }

  /** The files of all topics in an in-memory ensemble. */
  image(): FileImage {
    return this.#files.image();
  }

  /** Creates the topics that do not exist. @throws RangeError for an invalid name or config; TypeError for an invalid record */
  async seed(topics: Readonly<Record<string, TestTopic>>): Promise<void> {
    const log = this.#eventLog;
    for (const [name, topic] of Object.entries(topics)) {
      if (log === null || (await log.hasTopic(name))) continue;
      const { partitions = this.#options.config.kafkaPartitions, configs = {}, records = [] } = topic;
      const changes = Object.entries(configs).map(([config, value]) => {
        const fault = topicConfigFault(config, String(value));
        if (fault !== null) throw new RangeError(`topic ${name}: ${fault}`);
        return [config, String(value)] as const;
      });
      await log.openTopic(name, changeTopicConfigs({ ...TOPIC_DEFAULTS, partitions }, changes));
      if (records.length > 0) await log.publish(name, records.map(plainRecord));
    }
  }

  /** Opens the configured ports, or the same ports as before when reopening. @param image  the topics' initial files */
  async open(image: FileImage = {}): Promise<void> {
    this.#files = filesFromImage(image);
    this.faults.clear();
    const { ensemble, config, log } = this.#options;
    const connect = (): ObservableClient => {
      const client = connectByBus({ ensemble, make: ObservableClient, options: {} });
      this.#clients.push(client);
      return client;
    };
    const { inMemory } = config;
    const memory = { files: this.#files, intercept: this.faults.intercept };
    const eventLog = await openEventLog({ ensemble, inMemory, log, memory, znodes: clientZnodes(connect) });
    this.#eventLog = eventLog;
    const endpoints = ensemble.kafkaEndpoints.map((endpoint, index) => {
      return { ...endpoint, port: this.#ports[index] ?? endpoint.port };
    });
    // Consumers in a snapshot belong to an earlier test, and would hold up the next rebalance until their sessions end.
    this.#controller = await openKafka({ eventLog, endpoints, config, members: 'forget' });
    this.#ports = this.#controller.ports;
    const port = this.#registry?.port ?? config.registryPort;
    if (port === null) return;
    const { openRegistryServer } = await import('../events/registry/registry-server.ts');
    this.#registry = await openRegistryServer({ znodes: clientZnodes(connect), config, port, log });
  }

  /** Disconnects the Kafka clients. Idempotent. */
  async close(): Promise<void> {
    this.#controller?.close();
    await this.#registry?.close();
    await this.#eventLog?.close();
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
  }
}
