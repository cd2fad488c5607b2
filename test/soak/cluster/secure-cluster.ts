/** Three Apache brokers as a company runs them: TLS, SCRAM, ACLs, three replicas. The test administers them over a plain listener. */

import { execFile } from 'node:child_process';
import { pbkdf2Sync, randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Acl, Admin, alterUserScramCredentialsV0 } from '@platformatic/kafka';
import { type ApacheKafka, startApacheCluster } from '../../support/apache-kafka.ts';
import { makeAuthority } from '../../support/certificates.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../support/temporary-directory.ts';

export const SASL = { username: 'ada', password: 'secret' } as const;

const RESOURCES = { topic: 2, group: 3, transactionalId: 5 } as const;
const OPERATIONS = { read: 3, write: 4, create: 5, describeConfigs: 10 } as const;
const [LITERAL, PREFIXED, ALLOW] = [3, 4, 3] as const;
const SCRAM_SHA_512 = 2;

const CONFIG = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'listener.security.protocol.map': 'CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL',
  'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
  'listener.name.secure.scram-sha-512.sasl.jaas.config':
    'org.apache.kafka.common.security.scram.ScramLoginModule required;',
  'ssl.keystore.type': 'PEM',
  'default.replication.factor': 3,
  'min.insync.replicas': 2,
  'offsets.topic.replication.factor': 3,
  'offsets.topic.num.partitions': 3,
  'transaction.state.log.replication.factor': 3,
  'transaction.state.log.min.isr': 2,
  'transaction.state.log.num.partitions': 3,
};

/** A right of the user. @param name  with `*` at its end for a prefix */
export function right(operation: keyof typeof OPERATIONS, resource: keyof typeof RESOURCES, name: string): Acl {
  return {
    resourceType: RESOURCES[resource],
    resourceName: name.replace('*', ''),
    resourcePatternType: name.endsWith('*') ? PREFIXED : LITERAL,
    principal: `User:${SASL.username}`,
    host: '*',
    operation: OPERATIONS[operation],
    permissionType: ALLOW,
  };
}

export class SecureCluster {
  /** Of the secure listeners, in the order of the ids. */
  readonly addresses: readonly string[];
  readonly caFile: string;
  readonly #brokers: readonly ApacheKafka[];
  readonly #directory: TemporaryDirectory;

  private constructor(brokers: readonly ApacheKafka[], addresses: readonly string[], directory: TemporaryDirectory) {
    this.#brokers = brokers;
    this.addresses = addresses;
    this.#directory = directory;
    this.caFile = join(directory.path, 'ca.pem');
  }

  static async start(): Promise<SecureCluster> {
    const directory = makeTemporaryDirectory('cluster');
    const authority = makeAuthority();
    const { key, cert } = authority.issue('broker');
    const keystore = join(directory.path, 'broker.pem');
    writeFileSync(keystore, key + cert);
    const addresses = (await findFreePorts(3)).map((port) => `localhost:${port}`);
    const brokers = await startApacheCluster(
      addresses.map((address) => ({ ...CONFIG, listeners: `SECURE://${address}`, 'ssl.keystore.location': keystore })),
    );
    const cluster = new SecureCluster(brokers, addresses, directory);
    writeFileSync(cluster.caFile, authority.cert);
    return cluster;
  }

  async createUser(): Promise<void> {
    const [salt, iterations] = [randomBytes(16), 4096];
    const saltedPassword = pbkdf2Sync(SASL.password, salt, iterations, 64, 'sha512');
    const user = { name: SASL.username, mechanism: SCRAM_SHA_512, iterations, salt, saltedPassword };
    await this.administer(async (admin) => {
      const [connection] = (await admin.connectToBrokers(null)).values();
      if (connection !== undefined) await alterUserScramCredentialsV0.api.async(connection, [], [user]);
    });
  }

  /** With a new client each time: an old one would keep brokers that have gone. */
  async administer<Result>(act: (admin: Admin) => Promise<Result>): Promise<Result> {
    const admin = new Admin({ clientId: 'admin', bootstrapBrokers: this.#running(), retries: 20 });
    try {
      return await act(admin);
    } finally {
      await admin.close();
    }
  }

  /** Resolves once all brokers have applied them. */
  async grant(...creations: Acl[]): Promise<void> {
    await this.administer((admin) => admin.createAcls({ creations }));
    for (const address of this.#running()) {
      const admin = new Admin({ clientId: 'admin', bootstrapBrokers: [address] });
      for (const filter of creations) await eventually(async () => (await admin.describeAcls({ filter })).length > 0);
      await admin.close();
    }
  }

  async withdraw(filter: Acl): Promise<void> {
    await this.administer((admin) => admin.deleteAcls({ filters: [filter] }));
  }

  /** The leader of each partition, once all have one, with all replicas in sync. */
  async leadersOf(topic: string): Promise<readonly number[]> {
    const look = async (admin: Admin): Promise<readonly number[]> => {
      const { partitions = [] } = (await admin.metadata({ topics: [topic] })).topics.get(topic) ?? {};
      if (partitions.some(({ isr, replicas }) => isr.length < replicas.length)) throw new Error('not in sync');
      return partitions.map(({ leader }) => leader);
    };
    return await eventually(() => this.administer(look), { everyMs: 500 });
  }

  async coordinatorOf(group: string): Promise<number> {
    const [found] = await this.administer((admin) => admin.findCoordinator({ keyType: 0, keys: [group] }));
    return found?.nodeId ?? -1;
  }

  /** The values of the committed records, in the order of each partition, as librdkafka reads them. */
  async values(topic: string): Promise<readonly string[]> {
    const options = ['-C', '-e', '-q', '-b', this.#running().join(','), '-t', topic];
    const { stdout } = await promisify(execFile)('kcat', options, { maxBuffer: 1 << 28, timeout: 120_000 });
    return stdout.split('\n').filter((line) => line !== '');
  }

  /** @returns ends the fault */
  async kill(id: number): Promise<() => Promise<void>> {
    await this.#broker(id).kill();
    return () => this.#broker(id).restart();
  }

  /** Their ports still accept connections. @returns ends the fault */
  freeze(...ids: number[]): () => void {
    const send = (signal: NodeJS.Signals): void => {
      for (const { pid } of ids.map((id) => this.#broker(id))) if (pid !== undefined) process.kill(pid, signal);
    };
    send('SIGSTOP');
    return () => send('SIGCONT');
  }

  async stop(): Promise<void> {
    await Promise.all(this.#brokers.map((broker) => broker.stop()));
    this.#directory.remove();
  }

  #running(): string[] {
    return this.#brokers.flatMap(({ pid, address }) => (pid === undefined ? [] : address));
  }

  #broker(id: number): ApacheKafka {
    const broker = this.#brokers[id - 1];
    if (broker === undefined) throw new RangeError(`there is no broker ${id}`);
    return broker;
  }
}
