/** Where calls come in: the web page, the sockets for commands and guests, Kafka's port, and the schema registry. */

import type { PeerId } from '../../../../core/kit/ids.ts';
import type { KafkaController } from '../../../events/kafka-port.ts';
import type { RegistryServer } from '../../../events/registry/registry-server.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import type { ReplicaPorts } from '../../services/health/runtime-status.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { EventLogPart } from './event-log-part.ts';
import type { Part, PartContext, RunningPorts } from './part.ts';

export interface EntryPoint {
  close(): Promise<void>;
}

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly eventLog: EventLogPart;
}

export class PortsPart implements Part {
  kafka: KafkaController | null = null;
  registry: RegistryServer | null = null;
  readonly #context: PartContext;
  readonly #uses: Uses;
  readonly #entryPoints: EntryPoint[] = [];

  constructor(context: PartContext, uses: Uses) {
    this.#context = context;
    this.#uses = uses;
  }

  /**
   * The pipelines call it in the middle of their start: before the first event, but after they have created their topics. Clients
   * could create those too, with other settings.
   */
  async open(config: Config['ensemble']): Promise<RunningPorts> {
    await this.#openRegistry(config);
    await this.#openKafka(config);
    return { kafkaPorts: this.kafka?.ports ?? [], ...(this.registry && { registryUrl: this.registry.url }) };
  }

  async stop(): Promise<void> {
    await Promise.all(this.#entryPoints.map((entryPoint) => entryPoint.close()));
    this.kafka?.close();
    await this.registry?.close();
  }

  /** The entry point closes once the pipelines have stopped. */
  add(entryPoint: EntryPoint): void {
    this.#entryPoints.push(entryPoint);
  }

  ofReplica(id: PeerId): ReplicaPorts {
    const found = this.#uses.ensemble.servers.state.replicas.find((replica) => replica.id === id);
    const { clientPort = null, secureClientPort = null, adminPort = null, metricsPort = null } = found ?? {};
    return { clientPort, secureClientPort, adminPort, metricsPort, kafkaPort: this.kafka?.portOf(id) ?? null };
  }

  async #openKafka(config: Config['ensemble']): Promise<void> {
    const { here } = this.#uses.ensemble;
    if (here === null || config.kafkaPort === null) return;
    const [{ openKafka }, eventLog] = await Promise.all([
      import('../../../events/kafka-port.ts'),
      this.#uses.eventLog.open(),
    ]);
    const isInMemory = (topic: string): boolean => this.#context.pipelines()?.isInMemory(topic) === true;
    this.kafka = await openKafka({ eventLog, endpoints: here.kafkaEndpoints, config, isInMemory });
    if (this.#context.signal.aborted) this.kafka.close();
  }

  async #openRegistry(config: Config['ensemble']): Promise<void> {
    const { znodes, ownZnodes } = this.#uses.ensemble;
    const { registryPort: port } = config;
    if (port === null) return;
    const [{ openRegistryServer }] = await Promise.all([
      import('../../../events/registry/registry-server.ts'),
      ownZnodes.prepare(),
    ]);
    this.registry = await openRegistryServer({ znodes, config, port, log: this.#context.log });
    if (this.#context.signal.aborted) await this.registry.close();
  }
}
